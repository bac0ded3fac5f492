"""Writes the description of an application from the profile of a running system."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from pathlib import Path

from polyarch.choosing.applications.description import Step
from polyarch.choosing.applications.drafts import draft
from polyarch.choosing.applications.fitting import Observed, Sample, in_parallel
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.profile import Learned, Profile, Span
from polyarch.experiment.settings.paths import check_file
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.runtimes.hints import say
from polyarch.runtimes.processors import BUSY

_SHORT_WAIT = 0.002
"""Shorter waits are mostly the network's, which a simulation adds itself."""


def check_describable(file: str | Path, *, is_own: bool) -> None:
    """Check in advance that a description can be written."""
    if not is_own:
        raise BadUse("--describe requires your own system (a Compose file or a Procfile)")
    if Path(file).suffix not in (".yaml", ".yml"):
        raise BadUse(f"--describe takes the name of a .yaml file, not {str(file)!r}")
    check_file("--describe", file, outputs.NEW)


def write_description(profile: Profile, file: str | Path) -> None:
    """Write the file, and say what to do with it."""
    write_file(file, description_of(profile, Path(file).stem), outputs.NEW)
    say(f"wrote {file}; put your rate and your targets there, and give it to polyarch choose")


def description_of(profile: Profile, name: str) -> str:
    """The YAML text."""
    notes = [f"Measured by polyarch calibrate on {profile.date}."]
    if (busy := profile.other_programs_percent or 0.0) > BUSY:
        notes.append(f"Other programs used {busy:.0f} % of the processors, so the waits are too long.")
    stores = {span.service for one in profile.requests for span in one.span.walk() if span.access}
    modules: dict[str, dict[str, int]] = defaultdict(dict)
    for limit in profile.capacity.limits if profile.capacity else ():
        if limit.kind == "lock" or (limit.service in stores and limit.kind != "cores"):
            notes.append(
                f"choose does not know this limit: {limit.service} ({limit.kind}, {limit.slots} at a time)."
            )
        elif limit.kind == "thread":
            notes.append(f"{limit.service} computes on one core at a time: run a process for each core.")
        elif limit.kind != "cores":
            key, slots = (
                ("pool", limit.slots) if limit.callee in stores else ("workers", limit.slots // limit.each)
            )
            modules[limit.service].setdefault(key, max(1, slots))
    return draft(name, [_observed(one, stores) for one in profile.requests], notes, modules=modules)


def _observed(learned: Learned, stores: Collection[str]) -> Observed:
    waits: dict[str, float] = defaultdict(float)
    for span in (span for sample in learned.samples for span in sample.walk()):
        waits[span.service] += span.wait / len(learned.samples)

    def steps(span: Span) -> Iterator[Step]:
        if span.service != CLIENT and (span.work or "." not in span.service):  # no outside host
            yield Step(span.access or "compute", span.service, span.work)
        if span.service != CLIENT and waits[span.service] >= _SHORT_WAIT:
            yield Step("wait", "", span.wait)
        for group in span.calls:
            yield from in_parallel(list(steps(call)) for call in group)

    later = tuple(
        Step("read" if name in stores else "compute", name, seconds)
        for name, seconds in learned.later.items()
        if name != CLIENT
    )
    samples = [Sample(tuple(steps(sample)), later) for sample in learned.samples]
    name = " ".join(learned.request.partition("?")[0].split()[:2])  # without a query or a body
    return Observed(name, learned.weight, samples)
