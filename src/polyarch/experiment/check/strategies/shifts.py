"""Shifting majorities: one partition follows another, and the system is never whole in between.

So the replicas' histories diverge, and leaders return to majorities that have had other leaders meanwhile.
Changes on the minority's side often stay in doubt, because their clients cannot repeat them elsewhere.
"""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.core import Random
from polyarch.experiment.check.strategies.clients import Steps
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.runtimes.sim.agenda import ns


def shifts(plots: Outages) -> Steps:
    """A few partitions, each of which lasts until visits have succeeded on the majority's side."""
    random, clients = plots.random, plots.clients
    stranding, deposing = random.chance(0.7), random.choice((0.6, 0.9))
    roles = [peers for peers in plots.roles.values() if len(peers) > 1]
    minority: list[str] = []
    stranded: list[int] = []
    places: list[int] = []
    for _ in range(3 + random.below(4) if roles else 0):
        leader, deposed = clients.serving, random.chance(deposing)
        split = [peers for peers in roles if leader in peers or random.chance(0.6)] or roles
        minority = [name for peers in split for name in _minority(random, peers, leader, deposed, minority)]
        majority = [name for peers in split for name in peers if name not in minority]
        stranded = [client for client in stranded if stranding and client in clients.pending]
        most = min(2 - len(stranded) // 2, len(plots.run.plan.idle) - 1) * (leader in minority)
        loyal = plots.witnesses_of(leader, many=False)[: max(0, most)]
        former, places = places, _cut(plots, minority, majority, loyal, stranded)
        yield 1e-6
        for place in former:
            plots.run.lift(place)
        doomed = loyal if random.chance(0.7) else []
        stranded += doomed
        yield from _visits(plots, loyal, doomed)
        if "crash" in plots.kinds and random.chance(0.25):  # so that none of them believes that it leads
            plots.strike(None, "crash", minority, lag=1e-6, length=0.001)
    yield 1e-6
    for place in places:
        plots.run.lift(place)
    plots.outages_over += 1


def _minority(
    random: Random, peers: Sequence[str], leader: str, deposed: bool, former: Sequence[str]
) -> list[str]:
    """As many replicas as a majority can do without, and as a rule not the same ones as before."""
    names, fresh = random.sample(peers, len(peers)), random.chance(0.7)
    names.sort(key=lambda name: ((name == leader) != deposed, fresh and name in former))
    return names[: max(1, (len(peers) - 1) // 2 - random.chance(0.2))]


def _cut(
    plots: Outages, minority: list[str], majority: list[str], loyal: list[int], stranded: list[int]
) -> list[int]:
    """Cut off the minority with its loyal clients, and the stranded clients from everybody.  The processes of
    other roles reach both sides.  Returns the places of the faults."""
    inside, lost = ([plots.clients_names[client] for client in some] for some in (loyal, stranded))
    outside = [client for client in plots.clients_names if client not in inside]
    if len(majority) > 2 and plots.random.chance(0.2):  # so does one of the majority
        majority = plots.random.sample(majority, len(majority) - 1)
    return [
        plots.strike(
            None, "partition", one, other, lag=1e-7, length=3 * plots.longest, amount=1.0, both_ways=True,
            open_ended=True,
        )
        for one, other in (([*minority, *inside], [*majority, *outside]), (lost, plots.names))
        if one
    ]  # fmt: skip


def _visits(plots: Outages, loyal: list[int], doomed: list[int]) -> Steps:
    """The ``doomed`` clients try changes with the minority, the majority works, and the ``loyal`` read."""
    random, clients = plots.random, plots.clients
    until, clients.witnesses = plots.kernel.now + ns(plots.longest), loyal
    for client in doomed:
        yield clients.pace * random.random() / 4
        clients.start(False, [client])
    for visit in random.choice(("r", "r", "rc", "rc", "c", "rcc")):
        if not (yield from clients.insist(visit == "r", clients.left(until))):
            break
    else:
        yield from clients.sweep(loyal)
        if doomed and random.chance(0.1):  # until it has tried all that it can
            yield from clients.wait(clients.pending.get(doomed[0]), 1.5 * plots.longest)
        elif random.chance(0.3):  # for those that are behind to catch up
            yield plots.longest * random.between(0.02, 0.2)
    clients.witnesses = ()
