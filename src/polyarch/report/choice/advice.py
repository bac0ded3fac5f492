"""The answer for a described application: what to run, its cost and its largest risk, and then the rest."""

from __future__ import annotations

from collections.abc import Iterator

from polyarch.experiment.results.choice import Alternative, Choice, Outlook, Sized
from polyarch.report.figures import counted, number, percent, several

_YEAR = 365.25 * 86_400
_ONE_ZONE, _ONE_REGION = 0.99901, 0.999901
"""Above these targets, a single long outage of the site matters more than all lost machines."""


def application_answer(choice: Choice) -> tuple[str, ...]:
    """The winner and what it rests on, or why there is none."""
    best = choice.best
    targets = (
        several(choice.targets) if 0 < len(choice.targets) <= 5 else f"all {len(choice.targets)} targets"
    )
    load = rate(choice.rate_per_s) + (f" with {targets}" if choice.targets else "")
    if choice.zones > 1 or choice.survive == "any":
        load += f", even after the loss of any one {'zone' if choice.zones > 1 else 'machine'}"
    unsure = [o for o in choice.others if o.undecided and (not best or (o.cost or 0) < (best.cost or 0))]
    ending = [f"Undecided: {several(one.architecture for one in unsure)}."] if unsure else []
    ending += ["The search was interrupted."] * choice.interrupted
    if best is None:
        closest = choice.others[0]
        nothing = "Nothing was found that" if ending or any(o.greedy for o in choice.others) else "Nothing"
        why = f"The closest is {closest.architecture}: {closest.limit}."
        return (f"{nothing} handles {load}.", why, *_method(closest), *ending, choice.costs)
    where = f" in {several(best.regions)}" if best.regions else ""
    place = "and keep the data on" if best.architecture == "functions" else "on"
    size = f", {place} {machines(best)}" if best.machines else ""
    largest, *risks = _risks(choice, best)
    return (
        f"Choose {named(best)}{where}{size}.",
        _cost(choice, best),
        f"The largest risk is that {largest}.",
        f"It handles {load}.",
        *_survivor(choice, best),
        *(f"{risk[0].upper()}{risk[1:]}." for risk in risks[:-1]),
        *_availability(choice, best),
        *_needs(choice, best),
        *(_outlook(choice, choice.outlook, best) if choice.outlook else ()),
        *_method(best),
        *ending,
        choice.costs,
    )


def _cost(choice: Choice, best: Sized) -> str:
    parts = {name: cost for name, cost in best.cost_parts.items() if cost}
    total = f"It costs {'at least ' if choice.unpriced else ''}{money(best.cost)} a month"
    if len(parts) > 1:
        digits = 0 if (best.cost or 0) >= 100 else 2
        roughest = max(parts, key=lambda name: abs(parts[name] - round(parts[name], digits)))
        parts = {name: round(cost, digits) for name, cost in parts.items()}
        parts[roughest] += round(best.cost or 0, digits) - sum(parts.values())  # so that they add up
        total += ": " + several(
            f"{'at least ' if name in choice.unpriced else ''}{money(cost)} for {name}"
            for name, cost in parts.items()
        )
    elif parts:
        total += f" for {several(parts)}"
    unknown = [name for name in choice.unpriced if name not in parts]
    return f"{total}, plus {several(unknown)}." if unknown else f"{total}."


def _risks(choice: Choice, best: Sized) -> Iterator[str]:
    """The worst first.  The last one applies to every layout."""
    if best.data_copies == 1:
        yield "the data has only one copy, so a lost disk loses everything since the last backup"
    elif best.loses_writes:
        yield "the newest writes have only one copy, because the replicas get them later"
    if best.refill_s:
        yield (
            f"a lost cache comes back empty, and can overload the database for "
            f"{duration(best.refill_s)} while it refills"
        )
    if best.stops:
        roles = (
            several(best.stops, "or")
            if len(best.stops) <= 4
            else f"machine in any of {len(best.stops)} roles"
        )
        yield f"a lost {roles} stops requests until it is repaired"
    locks = [
        (n, part)
        for parts in best.utilisation.values()
        for part, n in parts.items()
        if part.endswith(" lock")
    ]
    share, lock = max(locks, default=(0.0, ""))
    if share >= 0.5:
        yield (
            f"the most popular key of {lock.split()[0]} is locked {percent(share)} of the time, which "
            f"no machine can relieve"
        )
    if not best.machines:
        yield "an outage of the provider stops everything"
    else:
        site = "region" if choice.zones > 1 else "zone"
        if len(best.regions) > 1:
            yield f"the loss of its {site} in {best.regions[0]} is not planned for"
        else:
            yield f"an outage of its only {site} stops everything"


def _survivor(choice: Choice, best: Sized) -> Iterator[str]:
    survives = "survives any one machine" + (" without losing data" if best.data_copies else "")
    if (survivor := choice.survivor) is None:
        if not choice.interrupted:
            yield f"Nothing was found that meets the targets and {survives}."
    elif survivor.roles == best.roles:
        yield (
            f"It is also the cheapest "
            f"{f'in {choice.zones} zones ' if choice.zones > 1 else ''}that {survives}."
        )
    else:
        yield f"The cheapest that {survives} is {named(survivor)}, for {price(survivor)}; see --survive any."


def _availability(choice: Choice, best: Sized) -> Iterator[str]:
    shares = best.availability_by_operation
    if len(shares) > 1:
        least = min(shares, key=shares.__getitem__)
        lowest, highest = (duration((1 - share) * _YEAR) for share in (shares[least], max(shares.values())))
        if lowest == highest:
            yield f"All requests are about equally available, with {lowest} of downtime a year."
        else:
            yield f"The least available request is {least}, with {lowest} of downtime a year."
    target = choice.availability_target or 0.0
    if target > (_ONE_REGION if choice.zones > 1 else _ONE_ZONE):
        site, remedy = ("region", "") if choice.zones > 1 else ("zone", "; zones: 3 plans for that")
        yield (
            f"The {100 * target:.10g} % holds only if machines fail independently. An outage of the {site} "
            f"that lasts {duration((1 - target) * _YEAR)} uses up a whole year's allowance{remedy}."
        )
    if choice.zones == 2 and "monitor" in best.roles:
        yield (
            "The database's monitor must run outside both zones, or it can be lost together with the primary."
        )


def _needs(choice: Choice, best: Sized) -> Iterator[str]:
    for role, size in best.roles.items():
        parts = best.utilisation.get(role, {})
        scarcest = max(parts, key=parts.__getitem__, default="")
        if size.machines > max(2, choice.zones) and scarcest.endswith(("workers", "pool")):
            yield f"The scarcest resource of {role} is its {scarcest}, so a higher limit may save machines."
    name = max(best.roles, key=lambda name: sum(best.roles[name].needs.values()), default="")
    if name and (needs := best.roles[name].needs):
        nouns = {"workers": "worker", "pool": "database connection"}
        amounts = several(counted(needs[what], noun) for what, noun in nouns.items() if what in needs)
        yield f"{'Each' if best.roles[name].machines > 1 else 'The'} {name} needs {amounts}."
    if choice.edge_hits:
        hits = several(f"{percent(share)} of {kind}" for kind, share in list(choice.edge_hits.items())[:4])
        verb = "answer" if "edge servers" in best.features else "were not chosen. They would answer"
        yield f"Edge servers {verb} {hits} requests, which depends on stale and on the data's keys and skew."
    if choice.unpriced:
        sizes = {"storage": "each data set", "traffic": "each request"}
        lacking = several(sizes[one] for one in choice.unpriced)
        has_budget = any(target.lower().lstrip().startswith("cost") for target in choice.targets)
        warning = " The real bill may pass your budget." if has_budget else ""
        yield f"To price all {several(choice.unpriced)}, give {lacking} a size.{warning}"


def _method(one: Sized) -> Iterator[str]:
    if whole := [what for what in ("latency", "availability") if what in one.computed]:
        verb = "come" if len(whole) > 1 else "comes"
        yield (
            f"Its {several(whole)} {verb} from arithmetic alone, because it is too large to simulate quickly."
        )
    if rare := [target for target in one.computed if target not in whole]:
        which = several(rare) if len(rare) <= 3 else f"{len(rare)} targets"
        yield f"The verdict on {which} comes from arithmetic, because too few such requests were simulated."
    if one.close and not one.limit:
        yield "Its latency is close to the target: confirm it with a longer --duration."
    if one.greedy:
        yield "There were too many layouts to try them all, so a better one may exist."


def _outlook(choice: Choice, outlook: Outlook, best: Sized) -> Iterator[str]:
    if other := outlook.larger_machines:
        yield (
            f"A larger machine would be cheaper at the same price per core: {named(other)} on "
            f"{machines(other)} costs {money(other.cost)}."
        )
    if other := outlook.without_shards:
        yield f"Without shards, {named(other)} on {machines(other)} would do, for {money(other.cost)}."
    if average := outlook.functions_until_per_s:
        yield f"Functions are cheaper than machines up to an average of about {rate(average)}."
    growth = []
    if (highest := outlook.highest_rate_per_s) == choice.rate_per_s:
        growth.append("The winner's size leaves little room for a higher rate.")
    elif highest:
        growth.append(f"The winner's size should be enough for up to {rate(highest)}.")
    if change := outlook.change:
        then = (
            f"{named(change.best)} is expected to win"
            if change.best
            else "nothing is expected to meet all targets"
        )
        if change.over_budget:
            then = "the cost passes your budget"
        growth.append(f"At about {rate(change.rate_per_s)}, {then}.")
    if growth:
        yield " ".join(growth)
    yield " ".join(
        f"At {'half' if one.times < 1 else 'twice'} the stated times, {_instead(one, best)}."
        for one in outlook.times
    )


def _instead(other: Alternative, best: Sized) -> str:
    if other.over_budget:
        return f"the cheapest costs {money(other.over_budget)}, which is over your budget"
    if other.best is None:
        return "nothing was found that meets all targets"
    if named(other.best) == named(best):
        return f"it costs {money(other.best.cost)}"
    return f"{named(other.best)} wins, for {money(other.best.cost)}"


def named(one: Sized) -> str:
    """``replicated with a cache``"""
    return f"{one.architecture} with {several(one.features)}" if one.features else one.architecture


def machines(one: Sized) -> str:
    """``6 machines with 2 to 8 cores``"""
    cores = sorted({role.cores for role in one.roles.values()})
    if not cores:
        return counted(one.machines, "machine")
    least = f"{cores[0]} to " if len(cores) > 1 else ""
    each = " each" if one.machines > 1 else ""
    return f"{counted(one.machines, 'machine')} with {least}{counted(cores[-1], 'core')}{each}"


def scarcest(one: Sized, role: str) -> str:
    """``workers 80 %``; empty for a role without work."""
    parts = one.utilisation.get(role, {})
    part = max(parts, key=parts.__getitem__, default="")
    return f"{part} {percent(parts[part])}" if part else ""


def money(cost: float | None) -> str:
    """With cents only below 100."""
    if (cost or 0) >= 100:
        return f"{cost:,.0f}"
    return f"{cost:.2f}".removesuffix(".00") if (cost or 0) >= 0.01 else number(cost or 0)


def price(one: Sized) -> str:
    """``210 a month (6 machines)``"""
    return f"{money(one.cost)} a month" + f" ({counted(one.machines, 'machine')})" * bool(one.machines)


def rate(per_second: float) -> str:
    """Per second, or per day if it is low."""
    amount, unit = (per_second, "/s") if per_second >= 0.1 else (round(per_second * 86_400), " a day")
    return f"{number(amount)} request{'s' * (amount != 1)}{unit}"


def duration(seconds: float) -> str:
    """In seconds, minutes or hours."""
    size, unit = (3600, "h") if seconds >= 5400 else (60, "min") if seconds >= 120 else (1, "s")
    return f"{seconds / size:,.{int(0 < seconds < 10 * size)}f} {unit}"
