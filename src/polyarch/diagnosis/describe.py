"""Writes the description of an application from the profile of a running system."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from polyarch.applications.reader import MOST
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.profile import Profile, Span
from polyarch.experiment.settings.paths import check_file
from polyarch.measure.machine import BUSY
from polyarch.runtimes.hints import say

_SHORT_WAIT = 0.002
"""Shorter waits are mostly the network's, which a simulation adds itself."""
_HEADER = """\
# Measured by polyarch calibrate on {date}.
# Parallel calls appear one after another. Check which steps read and which write,
# and add stale where a request may see old data.
application: {name}
rate: 100  # not measured: put your own here
overheads: {{request: 0, call: 0}}  # the measured times include them
requests:
"""


def check_describable(file: str | Path, *, is_own: bool) -> None:
    """Check in advance that a description can be written."""
    if not is_own:
        raise BadUse("--describe requires your own system (a Compose file or a Procfile)")
    if Path(file).suffix not in (".yaml", ".yml"):
        raise BadUse(f"--describe takes the name of a .yaml file, not {str(file)!r}")
    if Path(file).exists():
        raise BadUse(f"--describe: {file} already exists, and was not changed")
    check_file("--describe", file)


def write_description(profile: Profile, file: str | Path) -> None:
    """Write the file, and say what to do with it."""
    write_file(file, description_of(profile, Path(file).stem))
    say(f"wrote {file}; put your rate and your targets there, and give it to polyarch choose")


def description_of(profile: Profile, name: str) -> str:
    """The YAML text.  Each way that a request can take becomes a kind of its own."""
    ways = [
        (one.request, one.weight * share, span) for one in profile.requests for share, span in one.span.ways()
    ]
    total = sum(weight for _, weight, _ in ways)
    lines: dict[str, str] = {}
    for request, weight, span in sorted(ways, key=lambda way: -way[1])[:MOST]:
        kind = stem = _name(" ".join(request.partition("?")[0].split()[:2]))  # without a query or a body
        for number in range(2, MOST + 2):
            kind = f"{stem}-{number}" if kind in lines else kind
        steps = list(_steps(span))
        if len(steps) > MOST:
            sums: defaultdict[str, float] = defaultdict(float)
            for what, seconds in steps:
                sums[what] += seconds
            steps = list(sums.items())
        listed = ", ".join(f"{what} {round(1e3 * seconds, 3):g}ms" for what, seconds in steps)
        lines[kind] = f"  {kind}: {{share: {100 * weight / total:.3g}, steps: [{listed}]}}\n"
    rest = f"# The {len(ways) - MOST} rarest kinds of request are left out.\n" * (len(ways) > MOST)
    if (busy := profile.other_programs_percent or 0.0) > BUSY:
        rest += f"# Other programs used {busy:.0f} % of the processors, so the waits are too long.\n"
    return _HEADER.format(date=profile.date, name=_name(name)) + "".join(lines.values()) + rest


def _steps(span: Span) -> Iterator[tuple[str, float]]:
    yield f"{span.access} {_name(span.service)}".strip(), span.work
    if span.wait >= _SHORT_WAIT:
        yield "wait", span.wait
    for group in span.calls:
        for call in group:
            yield from _steps(call)


def _name(text: str) -> str:
    """A name that the reader accepts, and that is neither a word of steps nor one of YAML."""
    name = re.sub(r"[^a-z0-9]+", "-", text.lower())[:30].strip("-")
    is_taken = name in ("read", "write", "wait", "later", "true", "false", "null")
    return f"the-{name}".rstrip("-") if is_taken or not name[:1].isalpha() else name
