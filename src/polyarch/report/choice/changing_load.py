"""What a winner does as its load changes: through a day, in a spike, and as the years pass."""

from collections.abc import Iterator

from polyarch.experiment.results.choice import Choice, Future, Shortage, Sized, role_in_words
from polyarch.report.choice.words import duration, money, named, price, rate
from polyarch.report.figures import counted, percent, several

_RESOURCES = {"iops": "disk reads", "loop": "cores", "process": "one core", "pool": "connection pool"}
_FAR_BELOW = 0.5
"""With an average below this share of the peak, readers expect servers that scale."""
_NEARLY_FULL = 0.75
_FEW = 3
"""So many servers leave an autoscaler nothing to remove."""


def scaling(choice: Choice, best: Sized) -> Iterator[str]:
    """The conditions of an autoscaler, or why the servers have none."""
    if not best.follows_the_load:
        yield from _fixed_servers(choice, best)
        return
    said = f"The servers follow the load if it takes {duration(choice.ramp_s or 0.0)} or more to peak (ramp)"
    if best.day:
        yield f"{said}, as a simulated day confirms."
    elif best.architecture == "services":
        yield f"{said}. That is only computed, because the simulator cannot scale separate services."
    else:
        yield f"{said}. That is only computed, because simulating a day would take too long."
    if (spike := best.spike) and spike.harmed:
        until = "until they catch up"
        if not spike.simulated:
            until += " (not simulated)"
        yield (
            f"If the peak comes at once, about {float(f'{spike.harmed:.2g}'):,.0f} requests fail or are too "
            f"slow in the {duration(spike.seconds)} {until}; --autoscale 0 prevents that."
        )


def _fixed_servers(choice: Choice, best: Sized) -> Iterator[str]:
    """Why the servers have no autoscaler, which matters most if functions have won against them."""
    rented = next((one for one in (best, *choice.runners_up) if one.architecture != "functions"), None)
    if rented is None or rented.follows_the_load or choice.ramp_s is None or choice.boot_s is None:
        return
    servers = [role for role in rented.roles.values() if role.kind == "server" and role.machines > _FEW]
    if not servers or (choice.average_per_s or 0.0) > _FAR_BELOW * choice.rate_per_s:
        return
    why = "an autoscaler would save little"
    if any(role.connections for role in servers):
        why = "they hold open connections"
    elif choice.ramp_s <= choice.boot_s:
        why = f"the peak comes in {duration(choice.ramp_s)}, and a new one takes {duration(choice.boot_s)}"
    elif choice.ramp_s < 10 * choice.boot_s:
        why += f": it must keep {_reserve(choice)}"
    yield f"The servers of the peak are paid for all month, because {why}."


def _reserve(choice: Choice) -> str:
    """What an autoscaler keeps idle servers for."""
    return (
        f"room for the loss of a {'zone' if choice.zones > 1 else 'server'}, and for the load that arrives "
        f"in the {duration(choice.boot_s or 0.0)} until a new server runs"
    )


def scaling_details(choice: Choice, best: Sized) -> Iterator[str]:
    """The settings of the autoscalers, and what was simulated."""
    for name, role in best.roles.items():
        if scaler := role.autoscaler:
            yield (
                f"Scale the {role_in_words(name)} from {scaler.least:,} to {role.machines:,} machines, with "
                f"a target of {scaler.cpu_percent} % of their cores. That leaves {_reserve(choice)}. You pay "
                f"for {scaler.mean:.1f} on average."
            )
    if day := best.day:
        faster = f", shortened {day.speedup:,.0f} times," if day.speedup >= 1.5 else ""
        yield f"The simulated day{faster} had {counted(day.requests, 'request')}, and none failed."
    if (spike := best.spike) and spike.simulated:
        yield (
            f"In the simulated spike, {spike.late:,} of {counted(spike.simulated, 'request')} failed or were "
            "too slow."
        )


def headroom(choice: Choice, best: Sized) -> Iterator[str]:
    """How much more load the winner can take, and what runs out first."""
    outlook = choice.outlook
    if outlook and outlook.future:
        yield from _future(outlook.future, best)
    elif outlook and outlook.highest_rate_per_s:
        more = outlook.highest_rate_per_s / choice.rate_per_s - 1
        room = f"room for {percent(more)} more load" if more >= 0.01 else "no room for more load"
        if more >= 1:
            room = f"room for {rate(outlook.highest_rate_per_s)}"
        limit = f"; the limit is {_in_words(outlook.shortage)}" if outlook.shortage else ""
        said = f"It has {room}{limit}."
        if (larger := outlook.with_room) and larger.best:
            said += f" For {rate(larger.rate_per_s)}, pay {money(larger.best.cost, best.currency)}."
        yield said + _full_database(best, outlook.shortage)
    elif busiest := [
        (n, role, part) for role, parts in best.utilisation.items() for part, n in parts.items()
    ]:
        share, role, part = max(busiest)
        limit = _in_words(Shortage(role=role, resource=part))
        yield f"The least headroom is in {limit}: {percent(share)} is in use at the peak."


def _full_database(best: Sized, named_already: Shortage | None) -> str:
    """Servers are easy to add, so a database that is nearly as full matters more."""
    parts = best.utilisation.get("database", {})
    part = max(parts, key=parts.__getitem__, default="")
    if not part or parts[part] < _NEARLY_FULL or (named_already and named_already.role == "database"):
        return ""
    return (
        f" Watch {_in_words(Shortage(role='database', resource=part))} too: {percent(parts[part])} is in use."
    )


def _in_words(shortage: Shortage) -> str:
    *owner, kind = shortage.resource.split() or ["latency"]
    if kind == "lock":
        return f"the lock of the most popular key of {owner[0]}"
    role, _, region = role_in_words(shortage.role).partition(" in ")
    resource = f"the {role}'s {_RESOURCES.get(kind, kind)}"
    if region:
        return f"{resource} in {region}"
    return resource


def _future(future: Future, best: Sized) -> Iterator[str]:
    if future.runs_out is None or future.shortage is None:
        yield f"At the stated growth, these machines last for more than {_months(future.horizon)}."
        return
    when = "within a month" if future.runs_out == 1 else f"after {_months(future.runs_out)}"
    said = f"At the stated growth, it runs out {when}; the limit is {_in_words(future.shortage)}."
    after = future.successor
    if future.changes != future.runs_out:
        said += f" More or larger machines last until month {future.changes or future.horizon}."
    if after is None:
        yield f"{said} Then nothing meets the targets."
    elif future.changes:
        yield f"{said} Then it takes {named(after)}, for {price(after)}."
    else:
        yield f"{said} By then they cost {money(after.cost, best.currency)} a month."


def _months(months: int) -> str:
    return counted(months // 12, "year") if months % 12 == 0 else counted(months, "month")


def other_sizes(choice: Choice, best: Sized) -> Iterator[str]:
    """Many small servers against a few large ones."""

    def servers(one: Sized) -> str:
        role = one.roles["server"]
        return f"{counted(role.machines, 'server')} with {counted(role.cores, 'core')}"

    if others := choice.outlook.other_sizes if choice.outlook else ():
        prices = several(f"{money(one.cost, one.currency)} on {servers(one)}" for one in others)
        yield f"Instead of {money(best.cost, best.currency)} on {servers(best)}, it would cost {prices}."
