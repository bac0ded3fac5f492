"""The conditions under which a winner meets its targets.  Even the shortest answer has all of them."""

from __future__ import annotations

from collections.abc import Iterator

from polyarch.core.quantities import in_bytes
from polyarch.experiment.results.choice import ONE_REGION, ONE_ZONE, Choice, Sized
from polyarch.report.choice.demands import demand_sentences
from polyarch.report.choice.words import duration
from polyarch.report.figures import percent, several

_YEAR = 365.25 * 86_400
_MANY_INSTANCES = 50
"""From this many on, a spike meets cold starts, and can meet the quota of a new account."""
_NOTICED = 0.1
"""The seconds from which the delivery of a push is worth a sentence."""


def conditions(choice: Choice, best: Sized) -> Iterator[str]:
    """The gravest first."""
    yield from _long_work(choice, best)
    yield from _cold_starts(best)
    yield from _broadcasts(choice, best)
    yield from _sites(choice, best)
    yield from demand_sentences(choice, best)
    yield from _overheads(choice)


def exceeds_site(choice: Choice) -> bool:
    """Whether one long outage of the zone or the region would miss the target for availability."""
    return (choice.availability_target or 0.0) > (ONE_REGION if choice.zones > 1 else ONE_ZONE)


def _long_work(choice: Choice, best: Sized) -> Iterator[str]:
    if slow := choice.slow_answers:
        kind = max(slow, key=slow.__getitem__)
        yield (
            f"Users wait {duration(slow[kind])} for {kind}, but proxies often time out after 60 s. Answer at "
            "once, and do that work behind a queue: begin its steps with later."
        )
    if (jobs := choice.long_jobs) and best.machines and "a queue" not in best.features:
        kind = max(jobs, key=jobs.__getitem__)
        yield (
            f"The later steps of {kind} take {duration(jobs[kind])}, so run them from a durable queue, or "
            "each deployment loses some."
        )


def _cold_starts(best: Sized) -> Iterator[str]:
    if best.cold_share:
        share = percent(best.cold_share) if best.cold_share >= 0.01 else "under 1 %"
        yield f"The latency counts cold starts for {share} of the peak's requests."
    if (best.instances or 0) >= _MANY_INSTANCES:
        said = f"About {best.instances:,} functions run at once, so check your provider's concurrency quota."
        if best.cold_share is None:
            said += " They are assumed to be warm; give peak and average to count a spike's cold starts."
        yield said


def _broadcasts(choice: Choice, best: Sized) -> Iterator[str]:
    for kind, push in best.broadcasts.items():
        has_deadline = any(
            target.lower().startswith(f"{kind.lower()}.delivered") for target in choice.targets
        )
        if push.seconds >= _NOTICED:
            hint = "" if has_deadline else f" To set a deadline, expect {kind}.delivered<10s."
            yield (
                f"Each {kind} pushes {in_bytes(push.size)}, which reaches its last receiver after "
                f"{duration(push.seconds)}.{hint}"
            )


def _sites(choice: Choice, best: Sized) -> Iterator[str]:
    target = choice.availability_target or 0.0
    if exceeds_site(choice):
        site, remedy = ("region", "") if choice.zones > 1 else ("zone", "; zones: 3 plans for that")
        if target > ONE_REGION:
            remedy = ". This target needs failover between regions, which is neither planned nor priced here"
        yield (
            f"The {100 * target:.10g} % counts only lost machines. An outage of the {site} that lasts "
            f"{duration((1 - target) * _YEAR)} uses up a whole year's allowance{remedy}."
        )
    if choice.zones == 2 and "monitor" in best.roles:
        yield "The failover monitor needs a third site, or it can be lost together with the primary."


def _overheads(choice: Choice) -> Iterator[str]:
    assumed = [
        f"{choice.defaults[key]} a {key.partition('.')[2]}"
        for key in ("overheads.request", "overheads.call")
        if key in choice.defaults
    ]
    if assumed:
        whose = "your profile" if "--profile" in choice.costs else "Python"
        yield f"It assumes the overheads of {whose}: {several(assumed)}."
