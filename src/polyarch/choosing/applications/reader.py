"""Reads the description of an application.  Every mistake is a ``ValueError`` that begins with its line."""

from __future__ import annotations

import contextlib
import difflib
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

from msgspec.structs import asdict, replace

from polyarch.choosing.applications.description import (
    PER_CORE,
    SIZES,
    Application,
    Connections,
    Data,
    Growth,
    Machine,
    Module,
    Overheads,
    Prices,
    Provider,
    RequestKind,
    Step,
    leaves,
    repeated,
    weighted,
)
from polyarch.choosing.applications.layout import slug
from polyarch.choosing.applications.payloads import files, in_transactions, with_objects
from polyarch.choosing.applications.places import region_named
from polyarch.choosing.applications.quantities import (
    FIELDS,
    PERIOD,
    RATE,
    SHARE,
    SIZE,
    STEP,
    TIME,
    TIMES,
    USABLE_CORES,
    ZONES,
    Quantity,
    currency_of,
    growth_of,
    quoted,
)
from polyarch.choosing.applications.targets import COST, target_of
from polyarch.core import Record, regions
from polyarch.core.limits import APPLICATION
from polyarch.jobs.workload.durations import Distribution
from polyarch.own_systems.description.located_yaml import Map, Place, documents, place_of

R = TypeVar("R", bound=Record)

MOST = 50
"""The limit for kinds of request, for modules, and for the steps of one request."""
_KEYS = (
    "application", "rate", "requests", "users", "regions", "data", "machine", "overheads", "functions",
    "expect", "average", "zones", "modules", "prices", "peak", "connections", "survive", "ramp", "growth",
)  # fmt: skip
MOST_REGIONS = 10
MACHINE_KEYS = tuple(name for name in Machine.__struct_fields__ if name in FIELDS)
_COMMA = "\ue000"
"""Stands for a comma between digits, at which YAML would split ``[cost<1,500]``."""
_NAME = re.compile(r"[^\W\d_][\w-]{0,39}")
_PREFIX = re.compile(r"(?i)(later(?: |$))?(?:([-.\d][^x*\u00d7]{0,20}?) ?[x*\u00d7](?: |$))?(later )?(.*)")
"""``later`` and ``N x`` in either order, and the rest of a step."""
_PUSH = re.compile(r"(?i)push (?=.* to\b|.*(?:b|bytes?)$)(.+?)(?: to (.+?)(?: connections?)?)?")
"""The size and the receivers.  ``push 2ms`` is the step of a module with that name."""
_DISTRIBUTIONS: dict[str, Distribution] = {
    "exponential": "exponential", "constant": "deterministic", "fixed": "deterministic",
    "deterministic": "deterministic", "uniform": "uniform", "erlang": "erlang",
    "hyperexponential": "hyperexponential",
}  # fmt: skip


def read(path: Path) -> Application:
    """The application that a file describes."""
    top, *others = documents(
        path, lambda text: text.replace(_COMMA, ","), limit=APPLICATION,
        holding="application, rate and requests",
        prepare=_as_yaml,
    )  # fmt: skip
    if others:
        raise ValueError(f"{others[0].place}: a file can describe only one application")
    _check_keys(top, _KEYS, required=_KEYS[:3])
    name = top["application"]
    if not isinstance(name, str) or not name.isprintable() or not 0 < len(name) <= 60:
        raise ValueError(f"{top.at('application')}: application takes a short name, not {quoted(name)}")
    defaults: dict[str, str] = {}
    requests, users = _requests(top, defaults), _users(top, defaults)
    rate = _value(top, "rate", RATE)
    data, responses = _data(top, requests, defaults)
    application = Application(
        name=str(name),
        rate=rate,
        load_factor=_load_factor(top, rate, defaults),
        zones=int(_value(top, "zones", ZONES)) if "zones" in top else 1,
        requests=requests,
        users=users,
        regions=_regions(top, users, defaults),
        data=data,
        responses=responses,
        machine=_machine(top.map("machine"), defaults),
        modules=_modules(top.map("modules"), requests),
        prices=_section(top, "prices", Prices(), defaults),
        overheads=_section(top, "overheads", Overheads(), defaults),
        functions=_section(top, "functions", Provider(), defaults),
        expect=tuple(text for text, _ in _texts(top, "expect")),
        defaults=defaults,
        peak=_value(top, "peak", PERIOD) if "peak" in top else None,
        connections=_connections(top, defaults),
        survive=_survives(top),
        ramp=_value(top, "ramp", TIME) if "ramp" in top else None,
        growth=_growth(top, data),
    )
    application = _with_receivers(application, top.map("requests"))
    prices = [top.map("machine").get("price"), *top.map("prices").values()]
    for text, place in _texts(top, "expect"):
        with _at(place):
            if target_of(text, application).path == COST:
                prices.append(text)
    objects = [name for name, one in data.items() if one.store == "objects"]
    for name in sorted(in_transactions(application).intersection(objects)):
        raise ValueError(f"{top.map('data').at(name)}: a transaction uses {name}, so it needs the database")
    application = replace(with_objects(application, objects), currency=_currency(prices, defaults))
    _complete_defaults(application)
    return application


def _with_receivers(application: Application, requests: Map) -> Application:
    """Check each push against the open connections, and put their number in place of ``all``."""
    connections = application.connections.open
    for kind in application.requests:
        if kind.does("push") and not connections:
            raise ValueError(
                f"{requests.at(kind.name)}: push requires connections, such as connections: 50000"
            )
        if any(connections < step.receivers < math.inf for step in kind.all_steps):
            raise ValueError(
                f"{requests.at(kind.name)}: a push can reach at most the {connections:,} open connections"
            )
    return application.with_steps(
        lambda step: replace(step, receivers=min(step.receivers, float(connections)))
    )


def _currency(prices: Sequence[object], defaults: dict[str, str]) -> str:
    first, *others = dict.fromkeys(filter(None, map(currency_of, prices))) or ["USD"]
    if others:
        defaults["currency"] = f"amounts in {' and '.join(others)} are read as {first}, without conversion"
    return first


def _survives(top: Map) -> bool:
    if (given := str(top.get("survive", "none")).lower()) not in ("any", "none"):
        raise ValueError(f"{top.at('survive')}: survive takes any or none, not {quoted(top['survive'])}")
    return given == "any"


def _growth(top: Map, data: Mapping[str, Data]) -> Growth:
    """A single value applies to the load and to the data."""
    if "growth" not in top:
        return Growth()
    if not isinstance(given := top["growth"], Map):
        with _at(top.at("growth")):
            both, _ = growth_of("growth", given)
        return Growth(both, both)
    _check_keys(given, ("load", "data"))
    with _at(given.at("load")):
        load, _ = growth_of("load", given.get("load", "0%/year"))
    with _at(given.at("data")):
        relative, added = growth_of("data", given.get("data", "0%/year"), of_data=True)
        if (relative or added) and not any(one.size for one in data.values()):
            raise ValueError("the growth of data requires its size, such as data: {orders: {size: 40GB}}")
    return Growth(load, relative, added)


def _connections(top: Map, defaults: dict[str, str]) -> Connections:
    if isinstance(top.get("connections"), Map):
        return _section(top, "connections", Connections(), defaults)
    defaults["connections.memory"] = SIZE.write(Connections().memory)
    return Connections(int(_value(top, "connections", FIELDS["open"])) if "connections" in top else 0)


def _as_yaml(text: str) -> str:
    """Without the code fences and the fixed spaces that copying from a page leaves."""
    text = re.sub(r"(?m)^```\w*", "", text).replace("\N{NO-BREAK SPACE}", " ")
    return re.sub(r"(?<=\d),(?=\d)", _COMMA, text)


def _complete_defaults(application: Application) -> None:
    """Add the assumptions that have no key, and remove the prices that nothing is billed at."""
    defaults = application.defaults
    defaults["scheduling"] = "requests share cores as threads do, except in a module with event_loop"
    defaults["balancing"] = "least connections"
    if application.zones == 1:
        defaults["zones"] = "1"
    if application.load_factor == 1:
        defaults.pop("machine.boot", None)
        defaults.pop("machine.autoscale", None)
    elif application.ramp is None:
        defaults["ramp"] = "as long as the peak" if application.peak else "as slow as the average allows"
    if not any(kind.does("push") for kind in application.requests):
        defaults.pop("overheads.push", None)
    sends, provider = any(kind.sent for kind in application.requests), application.functions
    edge, objects = application.responses, application.objects or files(application)
    for name, used, unit in (
        ("storage", application.stored, "GB"), ("traffic", sends, "GB"), ("cdn", edge, "GB"),
        ("cdn_fetch", edge, "GB"), ("cdn_requests", edge, "million"), ("objects", objects, "GB"),
        ("object_reads", objects, "million"), ("object_writes", objects, "million"),
        ("function_time", provider.markup is None, "GB-second"),
        ("invocations", provider.fee is None, "million"), ("gateway", provider.fee is None, "million"),
    ):  # fmt: skip
        if (price := defaults.pop(f"prices.{name}", None)) and used:
            defaults[f"prices.{name}"] = f"{price} per {unit}"
    if any(name.startswith("prices.") for name in defaults):
        defaults["prices.from"] = "AWS for Virginia, in dollars (2025 and 2026; CDN undated)"
    places = dict.fromkeys([*application.users, *application.regions])
    if len(places) > 1 and (unmeasured := [one for one in places if one not in regions.names()]):
        defaults["distances"] = f"estimated from the map for {', '.join(unmeasured)}"


def _load_factor(top: Map, rate: float, defaults: dict[str, str]) -> float:
    if "average" not in top:
        defaults["average"] = "the same as the peak"
        return 1.0
    if (average := _value(top, "average", RATE)) > rate:
        raise ValueError(f"{top.at('average')}: average must not exceed rate, which is the peak")
    return average / rate


def _machine(given: Map, defaults: dict[str, str]) -> Machine:
    _check_keys(given, MACHINE_KEYS)
    with _at(given.at("cores")):
        usual = Machine().with_sizes(*_cores("cores", given.get("cores", SIZES)))
    if "cores" not in given:
        defaults["machine.cores"] = "/".join(map(str, SIZES))
    for name in MACHINE_KEYS[1:]:
        if name not in given:
            value = getattr(usual, name)
            defaults[f"machine.{name}"] = FIELDS[name].write(value) if value else "unlimited"
    if "max_connections" not in given:
        defaults["machine.max_connections"] = "105 per GB up to 5000"
    for name in PER_CORE:
        if name not in given:
            defaults[f"machine.{name}"] = f"{FIELDS[name].write(getattr(usual, name) / usual.cores)} per core"
    return replace(usual, **{name: _value(given, name, FIELDS[name]) for name in given if name != "cores"})


def _cores(name: str, given: object) -> list[int]:
    listed = given if isinstance(given, list | tuple) else [given]
    words = [word for one in listed for word in (one.split(",") if isinstance(one, str) else [one])]
    if not 0 < len(words) <= 12:
        raise ValueError(f"{name} takes a number, or a list of up to 12 such as [2, 4, 8]")
    return [int(FIELDS["cores"].parse(name, word)) for word in words]


def _modules(given: Map, requests: Sequence[RequestKind]) -> dict[str, Module]:
    _check_keys(given, sorted({s.subject for k in requests for s in k.all_steps if s.action == "compute"}))
    found = {}
    for name in given:
        _check_keys(own := given.map(name), Module.__struct_fields__)
        if (loop := str(own.get("event_loop", "no")).lower()) not in ("true", "yes", "false", "no"):
            raise ValueError(f"{own.at('event_loop')}: event_loop takes true or false")
        limits = {key: int(_value(own, key, FIELDS[key])) for key in own if key in ("workers", "pool")}
        cores = _value(own, "cores", USABLE_CORES) if "cores" in own else 0.0
        found[str(name)] = Module(**limits, event_loop=loop in ("true", "yes"), cores=cores)
    return found


def overridden(
    application: Application, rate: float | None, expect: Sequence[str], machine: Mapping[str, object]
) -> Application:
    """The application with the values of options.  A target replaces those for the same figure."""
    given = {target_of(text, application).path for text in expect}
    kept = [text for text in application.expect if target_of(text, application).path not in given]
    values = {
        name: FIELDS[name].parse(f"--{name.replace('_', '-')}", value)
        for name, value in machine.items()
        if name != "cores"
    }
    sized = application.machine
    if "cores" in machine:
        sized = sized.with_sizes(*_cores("--cores", machine["cores"]))
    return replace(
        application,
        rate=application.rate if rate is None else RATE.parse("--rate", rate),
        expect=(*kept, *expect),
        machine=replace(sized, **values),
        currency=currency_of(machine.get("price")) or application.currency,
        defaults={k: v for k, v in application.defaults.items() if k.removeprefix("machine.") not in machine},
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
        if name not in given and value is not None:
            defaults[f"{prefix}{key}.{name}"] = FIELDS[name].write(value)
    return replace(usual, **{name: _field(given, name) for name in given})


def _field(given: Map, name: str) -> object:
    if name != "store":
        return _value(given, name, FIELDS[name])
    if (store := str(given[name]).strip().lower()) not in ("database", "objects"):
        raise ValueError(f"{given.at(name)}: store takes database or objects, not {quoted(given[name])}")
    return store


def _name(word: str) -> str:
    if not _NAME.fullmatch(word):
        raise ValueError(f"invalid name {quoted(word)}; use a letter, then up to 39 letters, digits, - or _")
    return word


def _requests(top: Map, defaults: dict[str, str]) -> tuple[RequestKind, ...]:
    given = top.map("requests")
    names: dict[tuple[bool, str], str] = {}
    kinds = [_request(given, name, names) for name in given]
    modules = {step.subject for kind in kinds for step in leaves(kind.steps) if step.action == "compute"}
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


def _request(requests: Map, name: str, names: dict[tuple[bool, str], str]) -> RequestKind:
    with _at(requests.at(name)):
        _name(name)
        if isinstance(requests[name], list | str):
            raise ValueError(f"{name} takes a mapping, such as {{steps: [web 2ms]}}")
    given = requests.map(name)
    _check_keys(given, ("share", "stale", "size", "upload", "steps"), required=["steps"])
    later: list[Step] = []
    steps = _steps(given["steps"], given.at("steps"), names, later)
    if len(list(leaves([*steps, *later]))) > MOST:
        raise ValueError(f"{given.at('steps')}: the limit for a request is {MOST} steps")
    size = _value(given, "size", SIZE) if "size" in given else None
    share = _value(given, "share", SHARE) if "share" in given else 0.0
    stale = _value(given, "stale", TIME) if "stale" in given else 0.0
    upload = _value(given, "upload", SIZE) if "upload" in given else 0.0
    kind = RequestKind(name, share, steps, tuple(later), stale, size, upload)
    if any(times > TIMES.most for _, times in kind.runs):
        raise ValueError(f"{given.at('steps')}: a step can run at most {TIMES.most:,.0f} times in a request")
    return kind


def _steps(
    given: Any, place: Place, names: dict[tuple[bool, str], str], later: list[Step]
) -> tuple[Step, ...]:
    """The steps before the answer; the others are added to ``later``.  ``names``: the spellings so far."""
    steps: list[Step] = []
    for one in given if isinstance(given, list) else [given]:
        here = place_of(one, place)
        is_group = isinstance(one, Map) and len(one) == 1
        with _at(here):
            is_later, times, rest = _prefixed(next(iter(one)) if is_group else str(one))
            if not isinstance(one, str) and not (is_group and rest in ("parallel", "transaction", "")):
                raise ValueError(
                    f"each entry of steps must be text without a colon, {{parallel: […]}} or "
                    f"{{transaction: […]}}, not {quoted(one)}"
                )
        deferred: list[Step] = []
        if is_group:
            found = _group(rest, next(iter(one.values())), here, names, deferred)
        else:
            with _at(here):
                found = [step := _step(rest)]
                other = names.setdefault((step.action == "compute", slug(step.subject)), step.subject)
                if other != step.subject:
                    raise ValueError(f"{other} and {step.subject} differ only in spelling; rename one")
        for into, some in (later if is_later else steps, found), (later, deferred):
            into.extend([repeated(times, *some)] if some and times != 1 else some)
    return tuple(steps)


def _prefixed(text: str) -> tuple[bool, float, str]:
    """Whether a step follows the answer, how often it runs, and the rest of its text."""
    match = _PREFIX.fullmatch(" ".join(text.replace(_COMMA, ",").split()))
    assert match is not None
    return bool(match[1] or match[3]), TIMES.parse("N x STEP", match[2]) if match[2] else 1.0, match[4]


def _group(
    action: str, given: Any, place: Place, names: dict[tuple[bool, str], str], later: list[Step]
) -> list[Step]:
    """The steps of ``{ACTION: […]}``.  Without an action they run in order."""
    if not isinstance(given, list) or not given:
        raise ValueError(f"{place}: {action or 'a group'} takes a list, such as [read seats 1ms, wait 20ms]")
    if action == "parallel":
        branches = tuple(filter(None, (_steps(branch, place, names, later) for branch in given)))
        return [Step("parallel", "", 0.0, branches=branches)] if branches else []
    steps = _steps(given, place, names, later)
    if not action:
        return list(steps)
    actions = {step.action for step, _ in weighted(steps)}
    if later or actions & {"parallel", "transaction"}:
        raise ValueError(f"{place}: a transaction cannot contain later, parallel or another transaction")
    if not actions & {"read", "write"}:
        raise ValueError(f"{place}: a transaction must read or write data")
    return [Step("transaction", "", 0.0, branches=(steps,))]


def _push(size: str, receivers: str) -> Step:
    count = math.inf if receivers.lower() == "all" else TIMES.parse("push SIZE to N", receivers)
    return Step("push", "", 0.0, size=SIZE.parse("push", size), receivers=count)


def _step(text: str) -> Step:
    if match := _PUSH.fullmatch(text):
        return _push(match[1], match[2] or "1")
    words = text.split()
    distribution = _DISTRIBUTIONS[words.pop()] if words and words[-1] in _DISTRIBUTIONS else "exponential"
    first = words[0].lower() if words else ""
    is_insert = first == "insert" and len(words) > 1 and words[1][0].isalpha()  # or a module has that name
    first = "write" if is_insert else first
    action: Any = first if first in ("read", "write", "wait") else "compute"
    names = 2 if action in ("read", "write") else 1
    if len(words) <= names or words[names][0].isalpha():
        raise ValueError(
            f"invalid step {quoted(text)}; use MODULE TIME, read DATA TIME, write DATA TIME, "
            f"insert DATA TIME, wait TIME or push SIZE to N"
        )
    subject = "" if action == "wait" else _name(words[names - 1])
    mean = STEP.parse("a step", " ".join(words[names:]))
    return Step(action, subject, mean, distribution, is_insert=is_insert)


def _users(top: Map, defaults: dict[str, str]) -> dict[str, float]:
    given = top.get("users")
    if not given:
        defaults["users"] = "in the region of the servers"
        return {"": 1.0}
    named = [(word, given.at(word)) for word in given] if isinstance(given, Map) else _texts(top, "users")
    shares: dict[str, float] = {}
    for word, place in named:
        with _at(place):
            if (region := region_named(word)) in shares:
                raise ValueError(f"{region} is named twice")
            if len(shares) == MOST_REGIONS:
                raise ValueError(f"the limit is {MOST_REGIONS} regions")
            shares[region] = SHARE.parse(word, given[word]) if isinstance(given, Map) else 1.0
    return {region: share / sum(shares.values()) for region, share in shares.items()}


def _regions(top: Map, users: Mapping[str, float], defaults: dict[str, str]) -> tuple[str, ...]:
    found = []
    for word, place in _texts(top, "regions"):
        with _at(place):
            if "" in users:
                raise ValueError("regions requires users, such as {frankfurt: 70, dallas: 30}")
            found.append(region_named(word))
            if len(set(found)) > MOST_REGIONS:
                raise ValueError(f"the limit is {MOST_REGIONS} regions")
    if not found and "" not in users:
        defaults["regions"] = "those of the users"
    return tuple(dict.fromkeys(found or users))


def _data(
    top: Map, requests: Sequence[RequestKind], defaults: dict[str, str]
) -> tuple[dict[str, Data], dict[str, Data]]:
    """The data, and the responses that an edge server can keep: one for each key of the largest data that a
    request reads, unless an entry has the request's name."""
    given = top.map("data")
    used = {s.subject: k.name for k in requests for s in k.all_steps if s.action in ("read", "write")}
    cacheable = {kind.name: kind for kind in requests if kind.suits_edge}
    for name in given:
        if name not in used and (name not in cacheable or given.map(name).keys() & {"size", "store"}):
            undescribed = [other for other in used if other not in given]
            for near in difflib.get_close_matches(name[:60].lower(), undescribed, 1):
                raise ValueError(
                    f"{top.map('requests').map(used[near]).at('steps')}: a step uses {near!r}, but data "
                    f"describes {quoted(name)} ({given.at(name)}); is one of them mistyped?"
                )
            raise ValueError(f"{given.at(name)}: no step reads or writes {quoted(name)}")
    data, responses = {name: _section(given, name, Data(), defaults, "data ") for name in used}, {}
    for name, kind in cacheable.items():
        sources = [data[step.subject] for step in kind.all_steps if step.action == "read"]
        if name in given or not sources:
            sources = [_section(given, name, Data(), defaults, "data ")]
        responses[name] = max(sources, key=lambda one: (one.store == "objects", one.keys))
    return data, responses
