"""Reads the description of an application.  Every mistake is a ``ValueError`` that begins with its line."""

from __future__ import annotations

import contextlib
import difflib
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

from msgspec.structs import asdict, replace

from polyarch.applications.description import (
    Application,
    Data,
    Machine,
    Overheads,
    Provider,
    RequestKind,
    Step,
)
from polyarch.applications.layout import slug
from polyarch.applications.quantities import FIELDS, RATE, SHARE, STEP, TIME, Quantity, quoted
from polyarch.applications.targets import target_of
from polyarch.core import Record, regions
from polyarch.core.limits import APPLICATION
from polyarch.jobs.workload.durations import Distribution
from polyarch.own_systems.readers.located_yaml import Map, Place, documents, place_of

R = TypeVar("R", bound=Record)

MOST = 50
"""The limit for kinds of request, for modules, and for the steps of one request."""
_KEYS = (
    "application", "rate", "requests", "users", "regions", "data", "machine", "overheads", "functions",
    "expect",
)  # fmt: skip
_NAME = re.compile(r"[^\W\d_][\w-]{0,39}")
_DISTRIBUTIONS: dict[str, Distribution] = {
    "exponential": "exponential", "constant": "deterministic", "fixed": "deterministic",
    "deterministic": "deterministic", "uniform": "uniform", "erlang": "erlang",
    "hyperexponential": "hyperexponential",
}  # fmt: skip


def read(path: Path) -> Application:
    """The application that a file describes."""
    top, *others = documents(path, limit=APPLICATION, holding="application, rate and requests")
    if others:
        raise ValueError(f"{others[0].place}: a file can describe only one application")
    _check_keys(top, _KEYS, required=_KEYS[:3])
    name = top["application"]
    if not isinstance(name, str) or not name.isprintable() or not 0 < len(name) <= 60:
        raise ValueError(f"{top.at('application')}: application takes a short name, not {quoted(name)}")
    defaults: dict[str, str] = {}
    requests, users = _requests(top, defaults), _users(top, defaults)
    application = Application(
        name=str(name),
        rate=_value(top, "rate", RATE),
        requests=requests,
        users=users,
        regions=_regions(top, users, defaults),
        data=_data(top.map("data"), requests, defaults),
        machine=_section(top, "machine", Machine(), defaults),
        overheads=_section(top, "overheads", Overheads(), defaults),
        functions=_section(top, "functions", Provider(), defaults),
        expect=tuple(text for text, _ in _texts(top, "expect")),
        defaults=defaults,
    )
    for text, place in _texts(top, "expect"):
        with _at(place):
            target_of(text, application)
    return application


def overridden(
    application: Application, rate: float | None, expect: Sequence[str], machine: Mapping[str, object]
) -> Application:
    """The application with the values of options.  A target replaces those for the same figure."""
    given = {target_of(text, application).path for text in expect}
    kept = [text for text in application.expect if target_of(text, application).path not in given]
    values = {name: FIELDS[name].parse(f"--{name}", value) for name, value in machine.items()}
    return replace(
        application,
        rate=application.rate if rate is None else RATE.parse("--rate", rate),
        expect=(*kept, *expect),
        machine=replace(application.machine, **values),
        defaults={k: v for k, v in application.defaults.items() if k.removeprefix("machine.") not in values},
    )


@contextlib.contextmanager
def _at(place: Place) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise ValueError(f"{place}: {str(error).removeprefix('--')}") from None


def _check_keys(given: Map, known: Sequence[str], required: Sequence[str] = ()) -> None:
    for key in given:
        if key not in known:
            near = difflib.get_close_matches(key[:60], known, 1)
            hint = f"did you mean {near[0]!r}?" if near else f"choose from {', '.join(known)}"
            raise ValueError(f"{given.at(key)}: unknown key {quoted(key)}; {hint}")
    for key in required:
        if given.get(key) in (None, [], {}):
            raise ValueError(f"{given.at(key)}: {key} is {'empty' if key in given else 'missing'}")


def _value(given: Map, key: str, quantity: Quantity) -> float:
    with _at(given.at(key)):
        return quantity.parse(key, given[key])


def _texts(given: Map, key: str) -> Iterator[tuple[str, Place]]:
    """The entries of a list; a single one needs no brackets."""
    value = given.get(key)
    for one in value if isinstance(value, list) else [] if value is None else [value]:
        place = place_of(one, given.at(key))
        if not isinstance(one, str):
            raise ValueError(f"{place}: each entry of {key} must be text without a colon, not {quoted(one)}")
        yield " ".join(one.split()), place


def _section(parent: Map, key: str, usual: R, defaults: dict[str, str], prefix: str = "") -> R:
    given = parent.map(key)
    _check_keys(given, usual.__struct_fields__)
    for name, value in asdict(usual).items():
        if name not in given:
            defaults[f"{prefix}{key}.{name}"] = FIELDS[name].write(value)
    return replace(usual, **{name: _value(given, name, FIELDS[name]) for name in given})


def _name(word: str) -> str:
    if not _NAME.fullmatch(word):
        raise ValueError(f"invalid name {quoted(word)}; use a letter, then up to 39 letters, digits, - or _")
    return word


def _requests(top: Map, defaults: dict[str, str]) -> tuple[RequestKind, ...]:
    given = top.map("requests")
    kinds = [_request(given, name) for name in given]
    modules = {step.subject for kind in kinds for step in kind.steps if step.action == "compute"}
    if max(len(kinds), len(modules)) > MOST:
        raise ValueError(f"{top.at('requests')}: the limit is {MOST} kinds of request and {MOST} modules")
    spellings: dict[str, str] = {}
    for name in sorted({*modules, *(kind.entry for kind in kinds)}):
        if (other := spellings.setdefault(slug(name), name)) != name:
            raise ValueError(f"{top.at('requests')}: {other} and {name} differ only in spelling; rename one")
    total = sum(kind.share for kind in kinds)
    if lacking := [kind.name for kind in kinds if not kind.share]:
        if total >= 100 or 0 < total < 1:
            raise ValueError(
                f"{given.at(lacking[0])}: {lacking[0]} needs a share, because the others add up to {total:g}"
            )
        rest, total = (100 - total) / len(lacking), 100
        defaults.update({f"share.{name}": f"{rest:.3g}%" for name in lacking})
        kinds = [replace(kind, share=kind.share or rest) for kind in kinds]
    return tuple(replace(kind, share=kind.share / total) for kind in kinds)


def _request(requests: Map, name: str) -> RequestKind:
    with _at(requests.at(name)):
        _name(name)
        if isinstance(requests[name], list | str):
            raise ValueError(f"{name} takes a mapping, such as {{steps: [web 2ms]}}")
    given = requests.map(name)
    _check_keys(given, ("share", "stale", "steps"), required=["steps"])
    steps: list[Step] = []
    later: list[Step] = []
    for text, place in _texts(given, "steps"):
        with _at(place):
            (later if text.lower().startswith("later ") else steps).append(_step(text))
            if len(steps) + len(later) > MOST:
                raise ValueError(f"the limit for a request is {MOST} steps")
    share = _value(given, "share", SHARE) if "share" in given else 0.0
    stale = _value(given, "stale", TIME) if "stale" in given else 0.0
    return RequestKind(name, share, tuple(steps), tuple(later), stale)


def _step(text: str) -> Step:
    words = text.split()[text.lower().startswith("later ") :]
    distribution = _DISTRIBUTIONS[words.pop()] if words and words[-1] in _DISTRIBUTIONS else "exponential"
    first = words[0].lower() if words else ""
    action: Any = first if first in ("read", "write", "wait") else "compute"
    names = 2 if action in ("read", "write") else 1
    if len(words) <= names or words[names][0].isalpha():
        raise ValueError(
            f"invalid step {quoted(text)}; write MODULE TIME, read DATA TIME, write DATA TIME or wait TIME"
        )
    subject = "" if action == "wait" else _name(words[names - 1])
    return Step(action, subject, STEP.parse("a step", " ".join(words[names:])), distribution)


def _users(top: Map, defaults: dict[str, str]) -> dict[str, float]:
    given = top.get("users")
    if not given:
        defaults["users"] = "in the region of the servers"
        return {"": 1.0}
    named = [(word, given.at(word)) for word in given] if isinstance(given, Map) else _texts(top, "users")
    shares: dict[str, float] = {}
    for word, place in named:
        with _at(place):
            if (region := regions.region(word[:60])) in shares:
                raise ValueError(f"{region} is named twice")
            shares[region] = SHARE.parse(word, given[word]) if isinstance(given, Map) else 1.0
    return {region: share / sum(shares.values()) for region, share in shares.items()}


def _regions(top: Map, users: Mapping[str, float], defaults: dict[str, str]) -> tuple[str, ...]:
    found = []
    for word, place in _texts(top, "regions"):
        with _at(place):
            if "" in users:
                raise ValueError("regions requires users, such as {frankfurt: 70, dallas: 30}")
            found.append(regions.region(word[:60]))
    if not found and "" not in users:
        defaults["regions"] = "those of the users"
    return tuple(dict.fromkeys(found or users))


def _data(given: Map, requests: Sequence[RequestKind], defaults: dict[str, str]) -> dict[str, Data]:
    steps = (step for kind in requests for step in (*kind.steps, *kind.later))
    used = dict.fromkeys(step.subject for step in steps if step.action in ("read", "write"))
    for name in given:
        if name not in used:
            raise ValueError(f"{given.at(name)}: no step reads or writes {quoted(name)}")
    return {name: _section(given, name, Data(), defaults, "data ") for name in used}
