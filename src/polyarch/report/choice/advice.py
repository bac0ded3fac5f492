"""The answer for a described application: what to run, its cost and its largest risk, and then the rest."""

from __future__ import annotations

from collections.abc import Iterator

from polyarch.choosing.applications.payloads import FIRST_BYTE
from polyarch.core.quantities import in_bits, in_bytes
from polyarch.experiment.results.choice import (
    Alternative,
    Choice,
    Outlook,
    Sized,
    role_in_words,
)
from polyarch.experiment.results.targets import Judged
from polyarch.report.choice.changing_load import headroom, other_sizes, scaling, scaling_details
from polyarch.report.choice.conditions import conditions, exceeds_site
from polyarch.report.choice.database_advice import database_advice
from polyarch.report.choice.other_options import nearer_to_users, runner_up
from polyarch.report.choice.rollout import order_sentence
from polyarch.report.choice.words import COST_PARTS, duration, machines, money, named, price, rate, used
from polyarch.report.figures import counted, percent, several

_YEAR = 365.25 * 86_400
_LARGE_PAYLOAD = 1e6
"""From this size on, a transfer takes longer than most requests: 80 ms at 100 Mbit/s."""
_CHEAP_SPARES = 0.1
"""Spares that add at most this much to the price are named right after it."""
_MUCH_TRAFFIC = 0.25
"""From this share of the price on, a lower average changes the total noticeably."""
_DISCOUNTED = 50e12
"""Above this monthly traffic, CloudFront's list price per GB is 29 % lower than at first."""


def application_answer(choice: Choice, *, alternatives: bool = True) -> tuple[str, ...]:
    """The winner and what it rests on, or why there is none.  ``alternatives``: if they were searched."""
    best = choice.best
    targets = (
        several(choice.targets) if 0 < len(choice.targets) <= 5 else f"all {len(choice.targets)} targets"
    )
    load = rate(choice.rate_per_s) + (f" with {targets}" if choice.targets else "")
    if choice.zones > 1 or choice.survive == "any":
        load += f", even after the loss of any one {'zone' if choice.zones > 1 else 'machine'}"
    ending = _unfinished(choice)
    if best is None and choice.interrupted:
        tried = several(one.architecture for one in choice.others)
        return (
            f"The search was interrupted before it could tell what handles {load}.",
            f"It had tried only {tried}.",
            choice.costs,
        )
    if best is None:
        closest = choice.others[0]
        nothing = "Nothing was found that" if ending or any(o.greedy for o in choice.others) else "Nothing"
        why = f"The closest is {closest.architecture}: {closest.limit}."
        notes = (*choice.remarks, *_method(choice, closest), *ending)
        return (f"{nothing} handles {load}.", why, *notes, choice.costs)
    where = f" in {several(best.regions)}" if best.regions else ""
    place = "and keep the data on" if best.architecture == "functions" else "on"
    size = f", {place} {machines(best)}" if best.machines else ""
    largest, *risks = _risks(choice, best)
    return (
        f"Choose {named(best)}{where}{size}.",
        _cost(choice, best) + _cheap_spares(choice, best),
        f"The largest risk is that {largest}.",
        f"It handles {load}{', if only lost machines count as downtime' if exceeds_site(choice) else ''}.",
        *_required(choice, best),
        *_cheaper(choice, best),
        *scaling_details(choice, best),
        *other_sizes(choice, best),
        *(_survivor(choice, best) if alternatives else ()),
        *(f"{_capitalised(risk)}." for risk in risks[:-1]),
        *_availability(best),
        *_outbox(best),
        *_kills(best),
        *database_advice(best),
        *_capacities(best),
        *_pushes(choice, best),
        *_later(choice, best),
        *_managed(choice, best),
        *_write_fees(choice, best),
        *_needs(choice, best),
        *_unpriced(choice),
        *_left_out(choice, best),
        *(_outlook(choice.outlook, best) if choice.outlook else ()),
        *_method(choice, best),
        choice.costs,
    )


def essentials(choice: Choice, best: Sized) -> tuple[list[str], list[str]]:
    """The remarks that a short answer must have, and those that it should have, the most important first."""
    _, *risks = _risks(choice, best)
    has_other_survivor = choice.survivor and choice.survivor.roles != best.roles
    return [*_required(choice, best)], [
        *_write_fees(choice, best),
        *(f"{_capitalised(risk)}." for risk in risks[:-1]),
        *order_sentence(choice, best),
        *database_advice(best),
        *_pushes(choice, best),
        *(_survivor(choice, best) if has_other_survivor and not _cheap_spares(choice, best) else ()),
        *_outbox(best),
        *_unpriced(choice),
        *_left_out(choice, best),
    ]


def _required(choice: Choice, best: Sized) -> Iterator[str]:
    """The remarks that both forms of the answer have."""
    yield from _unfinished(choice)
    yield from conditions(choice, best)
    yield from choice.remarks
    yield from _endless_traffic(choice, best)
    yield from scaling(choice, best)
    yield from headroom(choice, best)
    if not best.conclusive:
        yield "Its latency rests on formulas; no simulation was long enough to confirm it."
    yield from runner_up(choice, best)
    yield from nearer_to_users(choice, best)


def _capitalised(text: str) -> str:
    return text[0].upper() + text[1:]


def _unfinished(choice: Choice) -> list[str]:
    best = choice.best
    unsure = [o for o in choice.others if o.undecided and (not best or (o.cost or 0) < (best.cost or 0))]
    said = [f"Undecided: {several(other.architecture for other in unsure)}."] if unsure else []
    if choice.unmeasured:
        said.append(f"The time limit left unmeasured: {'; '.join(choice.unmeasured)}. Raise --time-limit.")
    return [*said, "The search was interrupted."] if choice.interrupted else said


def _cheap_spares(choice: Choice, best: Sized) -> str:
    if (survivor := choice.survivor) is None or not best.cost:
        return ""
    extra = (survivor.cost or 0.0) - best.cost
    if not 0 < extra <= _CHEAP_SPARES * best.cost:
        return ""
    more = money(extra, best.currency)
    return f" For only {more} more, --survive any gives a layout that {_survives(survivor)}."


def _cost(choice: Choice, best: Sized) -> str:
    parts = {name: cost for name, cost in best.cost_parts.items() if cost}
    total = f"It costs {'at least ' if choice.unpriced else ''}{money(best.cost, best.currency)} a month"
    if len(parts) > 1:
        digits = 0 if (best.cost or 0) >= 100 else 2
        roughest = max(parts, key=lambda name: abs(parts[name] - round(parts[name], digits)))
        parts = {name: round(cost, digits) for name, cost in parts.items()}
        parts[roughest] += round(best.cost or 0, digits) - sum(parts.values())  # so that they add up
        total += ": " + several(
            f"{'at least ' if name in choice.unpriced else ''}{money(cost)} for {COST_PARTS.get(name, name)}"
            for name, cost in parts.items()
        )
    elif parts:
        total += f" for {several(COST_PARTS.get(name, name) for name in parts)}"
    unknown = [name for name in choice.unpriced if name not in parts]
    return f"{total}, plus {several(unknown)}." if unknown else f"{total}."


def _risks(choice: Choice, best: Sized) -> Iterator[str]:
    """The worst first.  The last one applies to every layout."""
    if best.data_copies == 1:
        yield "the data has only one copy, so a lost disk loses everything since the last backup"
    elif best.loses_writes:
        yield "the newest writes have only one copy, because the replicas get them later"
    if best.unsaved:
        role = max(best.unsaved, key=best.unsaved.__getitem__)
        lost = counted(best.unsaved[role], "confirmed request")
        remedy = "an outbox keeps them, which --survive any adds"
        if choice.zones > 1 or choice.survive == "any":
            remedy = "--outbox 1 keeps them"
        if best.regions and best.roles[role].region != best.regions[0]:
            remedy = "only a durable queue in that region would keep them"
        yield f"a lost {role_in_words(role)} loses the later steps of about {lost} at the peak; {remedy}"
    if best.refill_s:
        yield (
            f"a lost cache comes back empty, and can overload the database for "
            f"{duration(best.refill_s)} while it refills"
        )
    if (edge := best.empty_edge) and edge.busy >= 1:
        yield (
            f"an empty CDN, as on the first day or after a purge, overloads the {role_in_words(edge.role)} "
            f"({edge.resource or 'cores'} {percent(edge.busy)} busy at the peak); warm it gradually, "
            f"or size for it with --survive any"
        )
    if best.stops:
        roles = (
            several(map(role_in_words, best.stops), "or")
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


def _survives(layout: Sized) -> str:
    if layout.unsaved or any(kill.lost for kill in layout.kills.values()):
        return "survives any one machine (but can lose later steps)"
    return "survives any one machine" + (" without losing data" if layout.data_copies else "")


def _outbox(best: Sized) -> Iterator[str]:
    if "an outbox" in best.features:
        yield (
            "The outbox records later steps in the database before the answer. After a loss they run again, "
            "so make them idempotent."
        )
    if best.invokes_later:
        yield (
            "Hand the later steps to the provider's durable queue before the answer. They are priced as a "
            "second invocation, and that queue is not simulated."
        )


def _kills(best: Sized) -> Iterator[str]:
    losses = [
        f"{k.lost} of {k.confirmed} with a {role_in_words(role)}" for role, k in best.kills.items() if k.lost
    ]
    if losses:
        yield f"Simulated kills lost confirmed requests that had later steps to do: {several(losses)}."
    elif confirmed := sum(kill.confirmed for kill in best.kills.values()):
        yield (
            f"Simulated kills of {several(f'a {role}' for role in best.kills)} lost none of {confirmed} "
            f"confirmed requests that had later steps to do."
        )


def _survivor(choice: Choice, best: Sized) -> Iterator[str]:
    survives = _survives(choice.survivor) if choice.survivor else "survives any one machine"
    if (survivor := choice.survivor) is None:
        if not choice.interrupted:
            yield f"Nothing was found that meets the targets and {survives}."
    elif survivor.roles == best.roles and best.cheaper:
        yield f"It {survives}."
    elif survivor.roles == best.roles:
        yield (
            f"It is also the cheapest "
            f"{f'in {choice.zones} zones ' if choice.zones > 1 else ''}that {survives}."
        )
    elif (named(survivor), price(survivor)) == (named(best), price(best)):
        yield f"For the same price, --survive any gives a layout that {survives}."
    else:
        yield f"The cheapest that {survives} is {named(survivor)}, for {price(survivor)}; see --survive any."


def _availability(best: Sized) -> Iterator[str]:
    shares = best.availability_by_operation
    if len(shares) > 1:
        least = min(shares, key=shares.__getitem__)
        lowest, highest = (duration((1 - share) * _YEAR) for share in (shares[least], max(shares.values())))
        if lowest == highest:
            yield f"All requests are about equally available, with {lowest} of downtime a year."
        else:
            yield f"The least available request is {least}, with {lowest} of downtime a year."


def _cheaper(choice: Choice, best: Sized) -> Iterator[str]:
    if other := best.cheaper:
        which = "has smaller machines" if named(other) == named(best) else f"is {named(other)}"
        why = f"The simpler one wins, because its machines cost at most {percent(choice.margin)} more."
        if (shards := other.parameters.get("shards", 1)) > best.parameters.get("shards", 1):
            why = f"Its {shards:,} shards are more work to run, and save too little to be worth that."
        yield f"The cheapest layout {which}, for {price(other)}. {why}"


def _capacities(best: Sized) -> Iterator[str]:
    for name, role in best.roles.items():
        parts = best.utilisation.get(name, {})
        each = f"{'each' if role.machines > 1 else 'the'} {role_in_words(name)}"
        part = max(parts, key=parts.__getitem__, default="")
        if role.evicts_after_s is not None:
            yield (
                f"{_capitalised(each)} fills its memory with {in_bytes(role.used['memory'])}, and evicts "
                f"entries after {duration(role.evicts_after_s)}."
            )
        elif part in ("memory", "network", "disk") and parts[part] >= 0.4:  # half the size would hardly do
            yield f"The scarcest resource of {each} is its {part}, of which it uses {used(role, part)}."
        if role.connections and role.kind == "server":
            yield (
                f"{_capitalised(each)} holds {counted(role.connections, 'open connection')}. Reconnecting "
                f"after its loss, and passing messages between servers, count only if they are steps."
            )
        if role.restore_s and "disk" in role.used:
            yield (
                f"Repairing a lost {name} takes {duration(role.restore_s)}, because its "
                f"{in_bytes(role.used['disk'])} must be restored over the network."
            )


def _pushes(choice: Choice, best: Sized) -> Iterator[str]:
    if choice.pushed_per_s > max((push.size for push in best.broadcasts.values()), default=0.0):
        yield f"Pushed messages take {in_bits(choice.pushed_per_s)} of network at the peak."
    elif not choice.pushed_per_s and any(role.connections for role in best.roles.values()):
        yield "No bytes are counted for messages to open connections; add a step such as push 1kB to 200."


def _later(choice: Choice, best: Sized) -> Iterator[str]:
    if best.crossing:
        yield (
            f"Each region answers {several(best.crossing)} by itself, and sends the later queries to the "
            f"primary in {best.regions[0]}."
        )
    for kind, peak in best.absorbed.items():
        said = (
            f"The queue absorbs the peak of {kind} if consumers take {rate(float(f'{peak.pace_per_s:.3g}'))}."
        )
        if peak.backlog:
            said += (
                f" The backlog reaches about {float(f'{peak.backlog:.2g}'):,.0f}, and is gone "
                f"{duration(peak.drained_s)} after the peak."
            )
        yield said
    for one in best.targets:
        if _is_done(one) and one.measured is not None:
            time = duration(one.measured) if one.measured >= 1 else f"{1e3 * one.measured:.0f} ms"
            yield f"For {one.target}, 99 % of the peak's requests are computed to finish within {time}."
    if "queue" in best.roles and any(map(_is_done, best.targets)):
        yield "The queue has one machine. If it is lost, later steps may miss their deadline."
    if kinds := best.endless_peak:
        which = several(kinds) if len(kinds) <= 4 else f"{len(kinds)} requests"
        is_given = {"peak": choice.peak_s is not None, "average": "average" not in choice.defaults}
        lacking = [*(key for key in is_given if not is_given[key]), "a long enough deadline"]
        yield (
            f"The later steps of {which} are sized for an endless peak. A queue can save machines if you "
            f"give {several(lacking)}, such as {kinds[0]}.done<2h."
        )


def _is_done(judged: Judged) -> bool:
    return judged.unit == "s" and ".delivered" not in judged.target.lower()


def _managed(choice: Choice, best: Sized) -> Iterator[str]:
    if best.objects:
        held = several(f"{name} ({in_bytes(size)})" if size else name for name, size in best.objects.items())
        yield (
            f"An object store holds {held}. Users transfer these files directly, as with signed URLs, "
            f"unless a module computes after the read."
        )
    if choice.proposed_objects:
        yield (
            f"The object store was chosen for {several(choice.proposed_objects)}, at {1e3 * FIRST_BYTE:.0f} "
            f"ms or more for each access. If you need queries on that data, give it store: database."
        )
    if (edge := best.empty_edge) and edge.busy < 1:
        resource = f"{role_in_words(edge.role)}'s {edge.resource or 'cores'}"
        yield f"An empty CDN keeps the {resource} {percent(edge.busy)} busy at the peak."


def _write_fees(choice: Choice, best: Sized) -> Iterator[str]:
    if best.cost and choice.object_write_fees > best.cost / 2:
        yield (
            f"The object store's fee for each write is {percent(choice.object_write_fees / best.cost)} of "
            f"the price. Write many items as one object."
        )


def _endless_traffic(choice: Choice, best: Sized) -> Iterator[str]:
    if "average" in choice.defaults and best.cost_parts.get("traffic", 0.0) > _MUCH_TRAFFIC * (
        best.cost or 0
    ):
        yield "Traffic is priced as if the peak lasted all month. Add average to the description."


def _left_out(choice: Choice, best: Sized) -> Iterator[str]:
    parts = {"an object store": "the object store", "edge servers": "the CDN"}
    if managed := [words for part, words in parts.items() if part in best.features]:
        yield f"The downtime leaves out outages of {several(managed)}."
    if choice.largest_payload >= _LARGE_PAYLOAD:
        yield f"Latency leaves out the time to transfer up to {in_bytes(choice.largest_payload)}."
    if choice.uploaded_per_month:
        yield f"Uploads add {in_bytes(choice.uploaded_per_month)} a month; only the stated size is priced."
    if choice.sent_per_month > _DISCOUNTED and choice.defaults.keys() & {"prices.traffic", "prices.cdn"}:
        yield (
            f"It sends {in_bytes(choice.sent_per_month)} a month. The default prices have no volume "
            f"discount, so put your own into prices."
        )
    if choice.has_transactions and "shards" in best.features:
        yield "A transaction across shards needs two-phase commit, whose cost is left out."
    bills_usage = any(cost for part, cost in best.cost_parts.items() if part != "machines")
    has_dollars = "machine.price" in choice.defaults or ("prices.from" in choice.defaults and bills_usage)
    if choice.currency not in ("", "USD") and has_dollars:
        yield f"The default prices are in USD, and were counted as {choice.currency} without conversion."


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
        verb = "answers" if "edge servers" in best.features else "was not chosen. It would answer"
        yield f"A CDN {verb} {hits} requests, which depends on stale and on the data's keys and skew."


def _unpriced(choice: Choice) -> Iterator[str]:
    if choice.unpriced:
        sizes = {"storage": "each data set", "traffic": "each request"}
        lacking = several(sizes[one] for one in choice.unpriced)
        has_budget = any(target.lower().lstrip().startswith("cost") for target in choice.targets)
        warning = " The real bill may pass your budget." if has_budget else ""
        yield f"To price all {several(choice.unpriced)}, give {lacking} a size.{warning}"


def _method(choice: Choice, one: Sized) -> Iterator[str]:
    if choice.estimated:
        return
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


def _outlook(outlook: Outlook, best: Sized) -> Iterator[str]:
    if other := outlook.larger_machines:
        yield (
            f"A larger machine would be cheaper at the same price per core: {named(other)} on "
            f"{machines(other)} costs {money(other.cost, other.currency)}."
        )
    if other := outlook.without_shards:
        cost = money(other.cost, other.currency)
        yield f"Without shards, {named(other)} on {machines(other)} would do, for {cost}."
    if average := outlook.functions_until_per_s:
        yield f"Functions are cheaper than machines up to an average of about {rate(average)}."
    if change := outlook.change:
        then = (
            f"{named(change.best)} is expected to win"
            if change.best
            else "nothing is expected to meet all targets"
        )
        if change.over_budget:
            then = "the cost passes your budget"
        yield f"At about {rate(change.rate_per_s)}, {then}{_limit(change, best)}."
    yield " ".join(
        f"At {'half' if one.times < 1 else 'twice'} the stated times, {_instead(one, best)}."
        for one in outlook.times
    )


def _limit(other: Alternative, best: Sized) -> str:
    return f", not even {best.architecture}: {other.limit}" if other.limit else ""


def _instead(other: Alternative, best: Sized) -> str:
    if other.over_budget:
        return f"the cheapest costs {money(other.over_budget, best.currency)}, which is over your budget"
    if other.best is None:
        return f"nothing was found that meets all targets{_limit(other, best)}"
    if named(other.best) == named(best):
        return f"{best.architecture} still wins, for {money(other.best.cost, best.currency)}"
    return f"{named(other.best)} wins, for {money(other.best.cost, best.currency)}"
