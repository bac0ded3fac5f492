"""Writes the description of an application whose requests were observed."""

from __future__ import annotations

import re
import textwrap
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from polyarch.choosing.applications.description import SIZES, RequestKind, Step
from polyarch.choosing.applications.fitting import Observed, kinds_of
from polyarch.choosing.applications.reader import MOST

LONGEST_NAME = 30
_SHAPES = {"exponential": "", "deterministic": " constant"}
_RESERVED = ("read", "write", "insert", "wait", "later", "true", "false", "null")


class _Names(dict[str, str]):
    """A different valid name for each text."""

    def __missing__(self, text: str) -> str:
        name = stem = _name(text.partition("\n")[0])
        taken, number = set(self.values()), 1
        while name in taken:
            name = f"{stem}-{(number := number + 1)}"
        self[text] = name
        return name


def draft(
    name: str,
    requests: Sequence[Observed],
    notes: Sequence[str],
    *,
    rate: float | None = None,
    wanted_rate: float | None = None,
    modules: Mapping[str, Mapping[str, float]] = {},
    keys: Mapping[str, int] = {},
    max_connections: int | None = None,
) -> str:
    """The YAML text.  ``notes`` become comments; ``modules``: the limits of services; ``keys``: the
    rows of tables."""
    notes = [
        *notes,
        "Check which steps read and which write, and add stale where a request may see old data.",
    ]
    if len(requests) > MOST:
        notes.append(f"The {len(requests) - MOST} rarest kinds of request are left out.")
    requests = sorted(requests, key=lambda one: -one.weight)[:MOST]
    kinds: dict[str, RequestKind] = {}
    titles, names = _Names(), _Names()
    for number, observed in enumerate(requests, 1):
        for kind, shortened in kinds_of(observed, MOST - len(kinds) - (len(requests) - number)):
            kinds[title := titles[f"{kind.name}\n{len(kinds)}"]] = kind
            if shortened:
                notes.append(f"{title} had over {MOST} steps: repeats are merged, and the longest are kept.")
    used = Counter(s.subject for kind in kinds.values() for s in kind.all_steps if s.action == "compute")
    if len(used) > MOST:
        names.update({service: "others" for service, _ in used.most_common()[MOST - 1 :]})
        notes.append(f"The {len(names)} rarest services are merged into the module others.")
    lines = [f"# {line}" for note in notes for line in textwrap.wrap(note, 98)]
    lines.append(f"application: {_name(name)}")
    if wanted_rate:
        lines.append(f"rate: {wanted_rate:g}")
    elif rate is None or not 0.01 <= rate <= 100_000:
        lines.append("rate: 100  # not measured: put your own here")
    else:
        lines.append(f"rate: {rate:g}  # the average of the traced requests: put your peak here")
    lines += ["overheads: {request: 0, call: 0}  # the measured times include them", "requests:"]
    total = sum(kind.share for kind in kinds.values())
    for title, kind in kinds.items():
        steps = [*_texts(kind.steps, names), *(f"later {text}" for text in _texts(kind.later, names))]
        lines += [f"  {title}:", f"    share: {100 * kind.share / total:.3g}"]
        lines += [f"    {key}: {n:.0f}B" for key, n in (("size", kind.size), ("upload", kind.upload)) if n]
        lines.append("    steps:")
        lines += [f"      - {step}" for step in steps]
    if limited := {names[service]: limits for service, limits in modules.items() if service in used}:
        lines.append("modules:")
        for module, limits in limited.items():
            lines.append(f"  {module}: {{{', '.join(f'{key}: {count:g}' for key, count in limits.items())}}}")
    machine = []
    if any("cores" in limits for limits in limited.values()):
        machine.append(f"  cores: {[1, *SIZES]}  # small servers suit a program that uses one core")
    if max_connections:
        machine.append(f"  max_connections: {max_connections}  # as your database is set up")
    lines += ["machine:", *machine] if machine else []
    written = {step.subject for kind in kinds.values() for step in kind.all_steps if step.action == "write"}
    if tables := [f"  {names[name]}: {{keys: {rows}}}" for name, rows in keys.items() if name in written]:
        lines += ["data:", *tables]
    return "\n".join(lines) + "\n"


def _texts(steps: Iterable[Step], names: _Names) -> list[str]:
    texts = []
    for step in steps:
        if step.action == "repeat":
            inner = _texts(step.branches[0], names)
            texts += [re.sub(r"^\{?", rf"\g<0>{step.times:.4g} x ", text) for text in inner]
            continue
        if step.action == "transaction":
            texts.append(f"{{transaction: [{', '.join(_texts(step.branches[0], names))}]}}")
            continue
        if step.branches:
            branches = (f"[{', '.join(_texts(branch, names))}]" for branch in step.branches)
            texts.append(f"{{parallel: [{', '.join(branches)}]}}")
            continue
        action = "insert" if step.is_insert else step.action
        what = "wait" if action == "wait" else f"{action} {names[step.subject]}"
        time = f"{1e3 * min(step.mean, 3600):.{2 if step.mean > 1e-4 else 3}f}".rstrip("0").rstrip(".")
        shape = _SHAPES.get(step.distribution, f" {step.distribution}") if float(time) else ""
        texts.append(f"{what.removeprefix('compute ')} {time}ms{shape}")
    return texts


def _name(text: str) -> str:
    """A name that the reader accepts, and that is neither a word of steps nor one of YAML."""
    name = re.sub(r"[^a-z0-9]+", "-", text.lower()).strip("-")[:LONGEST_NAME].strip("-")
    return f"the-{name}".rstrip("-") if name in _RESERVED or not name[:1].isalpha() else name
