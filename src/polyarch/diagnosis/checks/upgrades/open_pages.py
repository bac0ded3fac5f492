"""While both versions run, a browser has a page of one, and gets files and messages from the other."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures import assets, live_pages
from polyarch.diagnosis.checks.architectures.findings import finding
from polyarch.diagnosis.checks.upgrades.references import Phase, Versions
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import Deploy, Steps
from polyarch.diagnosis.engine.steps import Report
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD

_AGE = {OLD: "old", NEW: "new"}


def breaks_open_pages(known: Versions, processes: Collection[str]) -> Steps[bool]:
    """Returns whether it has reported a finding."""
    steps = [step for step in known.steps if step not in known.left_out]
    for own, other in (OLD, NEW), (NEW, OLD):
        pages = [page for step in steps for page in known.alone(own, Phase.JOURNEY, step)[:1]]
        if not any(map(assets.assets_of, pages)) and not any(step.is_stream for step in steps):
            continue
        yield Deploy(known.start, processes, [*processes] if known.remembers else [])
        if missing := (yield from assets.missing_asset(pages, own, other)):
            page = missing.page.step
            evidence = (
                f"In the {_AGE[own]} version, {page.name} loads {missing.path}, for which the {_AGE[other]} "
                f"one {missing.clause}."
            )
            advice = "Serve the files of both versions during a rollout, as from a shared volume or a CDN."
            yield _report(page, assets.CAUSE, "A page lacks its script or style sheet", evidence, advice)
            return True
        if any(step.is_stream for step in steps) and (yield from _misses_a_message(known, steps, own, other)):
            return True
    return False


def _misses_a_message(known: Versions, steps: list[Shown], own: int, other: int) -> Steps[bool]:
    missed = yield from live_pages.missed_message(steps, own, other)
    if missed:
        evidence = (
            f"In the {_AGE[own]} version, {missed.stream.name} gets no message when the {_AGE[other]} one "
            f"takes {missed.write.name}."
        )
        advice = "Let both versions publish such messages on the same channel of Redis or the database."
        yield _report(
            missed.stream, live_pages.CAUSE, "A live page misses the other version", evidence, advice
        )
    return bool(missed)


def _report(step: Shown, cause: str, title: str, evidence: str, advice: str) -> Report:
    found = finding((), cause=cause, service=step.service, title=title, evidence=evidence, advice=advice)
    return Report(replace(found, request=step.name, pages=(step.name,)))
