"""Laws of handing out a file: how fast it can be, who gets how much in a swarm, when one grows for ever.

All measure the nodes of ``client_server`` and ``swarm`` over links with rates, in simulations with sizes.
"""

from __future__ import annotations

from functools import partial
from math import ceil
from statistics import fmean
from typing import Any

from polyarch.catalogue.architectures.client_server.client_server import FileServer
from polyarch.catalogue.architectures.hybrid.swarm import Swarm
from polyarch.catalogue.architectures.hybrid.swarm.peer import SwarmPeer
from polyarch.catalogue.architectures.hybrid.swarm.tracker import Tracker
from polyarch.catalogue.blocks.stores.files import FilesClient, Holder
from polyarch.core import System
from polyarch.core.control import Experimenter
from polyarch.evidence.laws.engine import (
    COMPUTED,
    CONFIRMED,
    MEMORY,
    QUOTED,
    Expected,
    Law,
    at_least,
    between,
    relative,
    within,
)
from polyarch.evidence.laws.simulations import simulated
from polyarch.jobs.files import File
from polyarch.runtimes.base import Rates

MB = 10**6
MBIT = MB / 8


def peers(session: Any) -> list[Any]:
    """Those that get the file."""
    return [env.node for a, env in session.kernel.directory.items() if a.startswith(("peer-", "slow-"))]


# -- how fast it can be --------------------------------------------------------------------------------------

SIZE = 1875
"""15 Gbit, in MB."""


def bound(who: str, n: int, u: float) -> Expected:
    """Seconds for n clients that download 2 Mbit/s and upload u, from an origin with 30 Mbit/s."""
    bits = SIZE * 8
    alone = max(n * bits / 30, bits / 2)
    if who == "client_server":
        return within(alone, 0.01 * alone)
    least = max(bits / 30, bits / 2, n * bits / (30 + n * u))
    return between(least, 1.25 * least, least)


async def last_client(x: Experimenter) -> dict[str, float]:
    copies = await x.client.distribute(File(1, SIZE * MB, 256))
    return {"seconds": max(copy.seconds for copy in copies.copies)}


def distributed(seed: int, who: str, n: int, u: float) -> dict[str, float]:
    tuned = partial(Swarm, incoming=ceil(3 * 2 / min(u, 2)))
    kind: Any = {"client_server": FileServer, "swarm": Swarm, "tuned swarm": tuned}[who]
    links = {"origin": Rates(30 * MBIT), "peer": Rates(u * MBIT, 2 * MBIT)}
    measure = simulated(
        lambda: kind(nodes=n), last_client, detailed=True, ready=False, bandwidth=lambda: links
    )
    found: dict[str, float] = measure(seed)
    return found


# -- who gets how much ---------------------------------------------------------------------------------------


async def free_riders(x: Experimenter, session: Any, selfish: int) -> dict[str, float]:
    """Without a seed, and before any client has the whole file: what free riders get, as a part of
    what others get."""
    x.spawn(x.client.distribute(File(1, 400 * MB, 800)))
    await x.sleep(50.0)  # all pieces are there
    await x.control.crash("origin-0")
    await x.sleep(30.0)
    before = [peer.pieces.downloaded for peer in peers(session)]
    await x.sleep(150.0)
    got = [peer.pieces.downloaded - b for peer, b in zip(peers(session), before)]
    return {"ratio": fmean(got[:selfish]) / fmean(got[selfish:])}


def swarm(*roles: tuple[str, int, float], origin: float = MB, **fields: Any) -> System:
    """A swarm of clients with several kinds of links: name, how many, bytes per second upwards; ``origin``:
    the same of its link."""
    system, tracker = System(), Tracker(interval=30.0)
    system.role("tracker", tracker)
    system.role("origin", SwarmPeer(tracker=tracker, at_once=fields.get("at_once", 2)), up=origin)
    for name, count, up in roles:
        system.role(name, SwarmPeer(tracker=tracker, **fields), count=count, up=up)
    system.clients(FilesClient(peers=sum((system.addresses(name) for name, *_ in roles), ())))
    return system


async def imbalance(x: Experimenter, session: Any) -> dict[str, float]:
    """Between two clients, the pieces that one gave more than it got; and what slow ones got for one that
    they gave."""
    x.spawn(x.client.distribute(File(1, 200 * MB, 400)))
    await x.sleep(100.0)
    pairs = [(a, other) for peer in peers(session) for a, other in peer.known.items()]
    slow = [peer.pieces for peer in peers(session) if peer.address.startswith("slow")]
    return {
        "most in a pair": max(abs(other.balance) for a, other in pairs if a != "origin-0"),
        "got for one given": sum(p.downloaded for p in slow) / sum(p.uploaded for p in slow),
    }


async def rates(x: Experimenter, session: Any) -> list[float]:
    """Bytes that each client gets in a minute, when the origin has given each piece and is gone."""
    x.spawn(x.client.distribute(File(1, 100 * MB, 500)))
    await x.sleep(20.0)
    await x.control.crash("origin-0")
    await x.sleep(20.0)
    before = [peer.pieces.downloaded for peer in peers(session)]
    await x.sleep(60.0)
    return [peer.pieces.downloaded - b for peer, b in zip(peers(session), before)]


def bargained(seed: int, strategic: str, fast: int, slow: int) -> dict[str, float]:
    """What clients get that give just as much as they need to: a single one, or the swarm if all do."""

    def got(clients: int) -> list[float]:
        fields = {"strategic": clients, "neighbours": fast + slow, "at_once": 4}
        found: list[float] = simulated(
            lambda: swarm(("peer", fast, MB), ("slow", slow, MB / 5), origin=20 * MB, **fields), rates,
            detailed=True, ready=False,
        )(seed)  # fmt: skip
        return found

    if strategic == "one":
        mine, *others = got(1)[:fast]
        return {"gain": mine / fmean(others) - 1}
    return {"speed of the swarm": fmean(got(fast + slow)) / fmean(got(0))}


async def utilisation(x: Experimenter, session: Any) -> dict[str, float]:
    """The part of the clients' links that is in use, half-way."""
    x.spawn(x.client.distribute(File(1, 256 * MB, 512)))
    await x.sleep(40.0)
    shares = []
    for _ in range(40):
        await x.sleep(1.0)
        links = [
            env.process.usage().uplink for a, env in session.kernel.directory.items() if a.startswith("peer-")
        ]
        shares.append(sum(t.rate for link in links for t in link.transfers) * 1e9 / len(links) / MB)
    return {"utilisation": fmean(shares)}


# -- the missing piece ---------------------------------------------------------------------------------------


async def crowd(x: Experimenter, arrivals: float, seconds: int) -> dict[str, float]:
    """Clients come, and leave when they have the file: by how many a second their number grows in the second
    half of the time."""
    file, left = File(1, 3 * MB, 3), []
    digests = await x.at("origin-0", Holder).publish(file)

    async def client(number: int) -> None:
        await x.at(f"peer-{number}", Holder, timeout=1e5).fetch(file, digests)
        left.append(x.now)

    begin, at, number = x.now, x.random.exponential(1 / arrivals), 0
    while at < seconds:
        await x.sleep(begin + at - x.now)
        x.spawn(client(number))
        at, number = at + x.random.exponential(1 / arrivals), number + 1
    # As many have come as chance would have it: what counts is how many come on average.
    return {"growth": arrivals - sum(when > begin + seconds / 2 for when in left) / (seconds / 2)}


def grown(arrivals: float) -> dict[str, Expected]:
    growth = max(0.0, arrivals - 1)
    return {"growth": within(growth, max(0.15, 0.15 * growth))}


# -- the steady state ----------------------------------------------------------------------------------------

COMING = 0.04
"""Clients that come in a second."""
GIVES = 0.00125
"""What a client uploads in a second, as a part of the file."""


def fluid(gets: float, leaves: float) -> dict[str, Expected]:
    """Qiu and Srikant's steady state where nobody gives up: 1/beta = max(1/c, 1/mu - 1/gamma)."""
    seconds = max(1 / gets, 1 / GIVES - 1 / leaves)
    return {"seconds": relative(seconds, 0.06), "downloading": relative(COMING * seconds, 0.06)}


def coming_and_going(gets: float, leaves: float) -> System:
    """Peers that are set up for their links: they receive just enough pieces at a time to fill them."""
    links = {"at_once": 3, "incoming": ceil(3 * gets / GIVES)}
    return swarm(("peer", 300, 100 * MB * GIVES), stay=1 / leaves, **links)


async def steady(x: Experimenter, gets: float, leaves: float) -> dict[str, float]:
    """Clients come regularly, and stay for a while when they have the file: how long a download takes, and
    how many are under way."""
    file, took = File(1, 100 * MB, 200), dict[int, float]()
    digests = await x.at("origin-0", Holder).publish(file)

    async def client(number: int) -> None:
        came = x.now
        await x.at(f"peer-{number}", Holder, timeout=1e5).fetch(file, digests)
        took[number] = x.now - came

    under_way, first = list[int](), round(COMING * 4 * max(1 / gets, 1 / GIVES))
    for number in range(2 * first):
        x.spawn(client(number))
        if number == first // 2:
            await x.control.crash("origin-0")  # there are seeds now
        await x.sleep(1 / COMING)
        under_way.append(number + 1 - len(took))
    seconds = fmean(time for number, time in took.items() if number >= first)
    return {"seconds": seconds, "downloading": fmean(under_way[first:])}


COHEN = "Cohen, Incentives build robustness in BitTorrent, 2003, section 3"
BHARAMBE = "Bharambe, Herley, Padmanabhan, Analyzing and improving BitTorrent, INFOCOM 2006"

LAWS = (
    Law("BT-01", "client_server/swarm",
        "A file of F for N clients takes max(NF/us, F/d) from a server, and with the clients' help at least "
        "max(F/us, F/d, NF/(us + sum of u))",
        "Kumar and Ross, Peer-assisted file distribution, 2006; Kurose and Ross, section 2.5", COMPUTED,
        lambda who, n, u: {"seconds": bound(who, n, u)}, distributed,
        at=({"who": "client_server", "n": 10, "u": 0.7}, {"who": "swarm", "n": 10, "u": 0.7}),
        long=[{"who": who, "n": 100, "u": u}
              for who in ("client_server", "swarm", "tuned swarm") for u in (0.3, 0.7, 2.0)
              if (who, u) != ("swarm", 2.0)],
        free={"n": ("clients", 2, 1000), "u": ("upload of each in Mbit/s", 0.1, 100.0)}, seeds=1,
        note="F = 15 Gbit in 256 pieces, us = 30 Mbit/s, d = 2 Mbit/s. With u = 2, every downlink "
             "must be full all the time, and the default swarm misses this law: the last of 100 clients "
             "takes 1.32 times the bound, the median 1.18 times. Senders choose their receivers without "
             "knowing how busy these are, so some downlinks are crowded while others idle. In the tuned "
             "swarm, peers receive at most 3 d/u pieces at a time (--incoming), and the last takes "
             "1.05 times the bound"),
    Law("BT-03", "swarm",
        "In the steady state of the fluid model a download takes T = max(1/c, 1/mu - 1/gamma), and lambda T "
        "clients are downloading",
        "Qiu and Srikant, Modeling and performance analysis of BitTorrent-like networks, SIGCOMM 2004",
        COMPUTED, fluid,
        simulated(coming_and_going, steady, detailed=True, ready=False,
                  bandwidth=lambda gets: {
                      "origin": Rates(MB), "peer": Rates(100 * MB * GIVES, 100 * MB * gets)
                  }),
        at=({"gets": 0.01, "leaves": 0.0025},), seeds=1,
        long=[{"gets": 0.002, "leaves": leaves} for leaves in (0.001, 0.005)],
        free={"gets": ("download of a client, in files a second", 0.0015, 0.1),
              "leaves": ("seeds that leave in a second, of each", 0.0002, 0.01)},
        note="lambda = 0.04, mu = 0.00125. Nobody gives up (theta = 0): the model lets clients give up at no "
             "cost to the others, and ours have loaded in vain. Each sends 3 pieces at a time and receives "
             "at most 3 c/mu; otherwise senders wait for busy receivers, which a fluid does not"),
    Law("BT-05", "swarm", "A client that gives nothing gets what optimistic unchoking gives: a slot of five",
        COHEN, COMPUTED, lambda: {"ratio": between(0.10, 0.35, 0.2)},
        simulated(lambda selfish: Swarm(nodes=40, selfish=selfish), free_riders, detailed=True, ready=False,
                  bandwidth=lambda: {"origin": Rates(20 * MB), "peer": Rates(MB, 8 * MB)}),
        at=({"selfish": 4},), note="40 clients; the origin has given each piece and is gone"),
    Law("BT-06", "swarm",
        "By rates alone, slow clients get more than they give; with a credit of d pieces no two "
        "clients differ by more than d", BHARAMBE, QUOTED,
        lambda deficit: (
            {"most in a pair": between(0, deficit, deficit)} if deficit
            else {"most in a pair": at_least(3), "got for one given": at_least(1.2)}
        ),
        simulated(lambda deficit: swarm(("peer", 12, MB), ("slow", 12, MB / 4), deficit=deficit), imbalance,
                  detailed=True, ready=False),
        at=({"deficit": 0}, {"deficit": 1}, {"deficit": 2}), free={"deficit": ("pieces of credit", 0, 50)},
        note="Half of the clients have a quarter of the others' upload"),
    Law("BT-07", "swarm", "Rarest first keeps more than 90 % of all upload links busy", BHARAMBE, MEMORY,
        lambda: {"utilisation": at_least(0.9)},
        simulated(lambda n: swarm(("peer", n, MB), origin=4 * MB), utilisation, detailed=True, ready=False),
        at=({"n": 30},), free={"n": ("clients", 5, 500)}, note="All come at once; 40 s in the middle"),
    Law("BT-21", "swarm",
        "A client gains that gives each other one just enough to get something back, and so serves more of "
        "them; when all do that, the swarm gets slower",
        "Piatek et al., Do incentives build robustness in BitTorrent?, NSDI 2007", QUOTED,
        lambda strategic: (
            {"gain": at_least(0.25, 0.7)} if strategic == "one" else {"speed of the swarm": between(0, 0.95)}
        ),
        bargained,
        at=[{"strategic": who, "fast": 2, "slow": 20} for who in ("one", "all")], seeds=4,
        free={"fast": ("clients with a fast link", 2, 50), "slow": ("those with a fifth of it", 10, 500)},
        note="It has a fast link among slow ones, and is compared with ordinary clients that have the same. "
             "Where all links are alike, an ordinary client gives no more than it needs to"),
    Law("BT-20", "swarm",
        "The missing piece syndrome: where clients leave with the file, their number grows by "
        "what comes a second less what the seed sends, whatever the policy",
        "Hajek and Zhu, The missing piece syndrome in peer-to-peer communication, 2010",
        CONFIRMED, grown,
        simulated(
            lambda arrivals, seconds: swarm(
                ("peer", round(2 * arrivals * seconds), MB), stay=0.0, at_once=1
            ),
            crowd, detailed=True, ready=False),
        at=[{"arrivals": a, "seconds": 300} for a in (0.7, 1.5, 2.0)],
        long=({"arrivals": 3.0, "seconds": 300},),
        free={"arrivals": ("clients that come a second", 0.1, 10.0), "seconds": ("of each run", 100, 10_000)},
        note="Three pieces; each client and the seed send one a second"),
)  # fmt: skip
