"""The options that a winner has beaten, each with its price: the runner-up, a CDN and further regions."""

from collections.abc import Iterator

from polyarch.experiment.results.choice import Choice, Sized
from polyarch.report.choice.words import COST_PARTS, money, named, price
from polyarch.report.figures import percent, several


def runner_up(choice: Choice, best: Sized) -> Iterator[str]:
    """The second best, and why it lost."""
    shards = best.cheaper.parameters.get("shards", 1) if best.cheaper else 1
    if best.cheaper and shards > best.parameters.get("shards", 1):
        yield f"The runner-up {_difference(best.cheaper, best)}, but has {shards:,} shards to run."
    elif choice.runners_up:
        # With one module, separate services are the winner under another name.
        second = min(choice.runners_up, key=lambda other: price(other) == price(best))
        name = second.architecture if second.features == best.features else named(second)
        yield f"The runner-up, {name}, {_difference(second, best)}{_reason(second, best)}."
    elif choice.others:
        yield "No other architecture was found that meets the targets."


def _difference(other: Sized, best: Sized) -> str:
    if money(other.cost) == money(best.cost):
        return "costs the same"
    digits = 0 if (best.cost or 0.0) >= 100 else 2  # as the prices themselves are shown
    extra = round(other.cost or 0.0, digits) - round(best.cost or 0.0, digits)
    return f"costs {money(abs(extra), best.currency)} {'more' if extra > 0 else 'less'}"


def _reason(other: Sized, best: Sized) -> str:
    if money(other.cost) == money(best.cost):
        return " and is no simpler"
    if (other.cost or 0.0) < (best.cost or 0.0):
        return ", but is more work to run"
    part = max(
        other.cost_parts, key=lambda name: other.cost_parts[name] - best.cost_parts.get(name, 0.0), default=""
    )
    return f", mostly for {COST_PARTS.get(part, part)}" if part else ""


def nearer_to_users(choice: Choice, best: Sized) -> Iterator[str]:
    """What a CDN or further regions would cost, or why they would not help."""
    outlook = choice.outlook
    edge, regions = (outlook.with_edge, outlook.with_regions) if outlook else (None, None)
    advice = " If yours charges less, set prices.cdn and prices.cdn_requests."
    if not best.distant:
        if edge:
            yield f"With a CDN, it costs {price(edge)}.{advice}"
        return
    share = sum(choice.user_shares.get(region, 0.0) for region in best.distant)
    said = f"{percent(share)} of the users are up to {1e3 * max(best.distant.values()):.0f} ms away."
    options = [f"a CDN (--edge 1) {_difference(edge, best)}"] if edge else []
    if regions:
        added = several(region for region in regions.regions if region not in best.regions)
        options.append(f"adding {added} {_difference(regions, best)}")
    if options:
        yield f"{said} To serve them nearby, {', and '.join(options)}."
    elif outlook and not choice.edge_hits and len(best.regions) == 1:
        yield f"{said} A CDN or another region helps only requests whose data may be stale."
    else:
        yield said
