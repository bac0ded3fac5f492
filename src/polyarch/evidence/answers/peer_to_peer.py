"""Questions about overlays."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import CRASHES, CRASHING, DEAD, SILENT, SIZES, STABLE, Shown, ways


def _silent(name: str, **given: str) -> Shown:
    return Shown(
        "Does it matter whether dead peers refuse connections or are silent?",
        "lookup", name, SILENT, ("latency p90", "success", "timeouts"),
        {**given, "nodes": "64", "duration": "1.2"},
        columns=ways("30 % of the peers"),
        says="Lookups run into dead peers: with 30 % of them dead, p90 latency is {latency p90@0} if they "
        "refuse connections, and {latency p90@1} if they are silent.",
    )  # fmt: skip


def _structured(name: str) -> tuple[Shown, ...]:
    """Questions about all overlays that route to keys."""
    return (
        _silent(name, **STABLE),
        Shown(
            "How do the costs of lookups and upkeep grow with the number of peers?",
            "lookup", name, SIZES,
            ("hops", "messages per operation", "links", "upkeep", "neighbours"), STABLE,
            says="With 16 to 256 peers, hops {hops:rise}, and each peer then sends {upkeep} for upkeep.",
        ),
        Shown(
            "What if peers constantly join and crash?",
            "lookup", name, "churn=poisson:1:crash,poisson:4:crash,poisson:16:crash",
            ("success", "timeouts", "latency p90", "hops", "upkeep"),
            {**STABLE, "nodes": "64", "duration": "3"}, CRASHING,
            says="At 16 crashes a second, {success} of the lookups succeed, and each tries {timeouts} dead "
            "peers on average.",
        ),
        Shown(
            "What if some of the peers fail at once?",
            "lookup", name, CRASHES, ("success", "timeouts", "latency p90", "hops"),
            {**STABLE, "nodes": "64", "duration": "1.2"}, DEAD,
            says="With half of the peers dead and refusing connections, {success} of the lookups succeed, "
            "and p90 latency is {latency p90}.",
        ),
        Shown(
            "What does a key-value store on it lose while peers join and leave?",
            "kv", name, "churn=poisson:1:crash,poisson:4:crash",
            ("lost_keys", "stale_reads", "failed", "unknown", "timeouts", "copies", "upkeep"),
            {"nodes": "32", "duration": "3", "rate": "50"}, CRASHING,
            says="At 4 crashes a second, {lost_keys} keys lose a write and {stale_reads} reads are stale, "
            "with {copies} copies of each key.",
        ),
    )  # fmt: skip


def _growth(name: str) -> Shown:
    return Shown(
        "How do the cost and duration of a delivery grow with the number of peers?",
        "broadcast", name, SIZES, ("copies_per_delivery", "seconds_to_last", "coverage"),
        says="With 16 to 256 peers, the time until the last one has a message {seconds_to_last:rises}, and "
        "copies per peer reach {copies_per_delivery}.",
    )  # fmt: skip


def _crashes(name: str) -> Shown:
    return Shown(
        "What if some of the peers fail at once?",
        "broadcast", name, CRASHES, ("coverage", "copies_per_delivery"), {"nodes": "64"}, DEAD,
        says="As 10 to 50 % of the peers fail, the share of the living that a message reaches "
        "{coverage:rises}.",
    )  # fmt: skip


def _epidemic(name: str, first: Shown) -> tuple[Shown, ...]:
    """Questions about all broadcast protocols."""
    return first, _growth(name), _crashes(name)


_SEARCH = ("success", "messages_per_hit", "duplicates")

ANSWERS: dict[str, Sequence[Shown]] = {
    "flooding": (
        Shown(
            "How many keys does a time to live find, and at what cost?",
            "lookup", "flooding", "ttl=1,2,3,4,5,6", _SEARCH, {**STABLE, "nodes": "200"}, "{} hops",
            says="A flood misses keys or asks nearly everybody: among 200 peers, two hops find {success@1} "
            "of the keys, and six find {success} for {messages_per_hit} messages per hit.",
        ),
        Shown(
            "How much do copies of a key help?",
            "lookup", "flooding", "copies=1,4,16", _SEARCH, {**STABLE, "nodes": "200", "ttl": "3"},
            says="With 1 to 16 copies of each key, the share that three hops find {success:rises}.",
        ),
        Shown(
            "A fifth fails by accident, or the best connected fifth is attacked, without "
            "repairs: which graph holds together?",
            "lookup", "flooding:graph=random,flooding:graph=scale-free",
            "fault=crash:20%:peer@0.1,crash:best:20%:peer@0.1", ("largest_component", "success"),
            {**STABLE, "nodes": "200", "repair": "0", "duration": "1.2"},
            columns=("accident", "attack"),
            says="When the best-connected peers are attacked, {largest_component} of a random graph "
            "stays connected, and {1.largest_component} of a scale-free one, which keeps "
            "{1.largest_component@0} after an accident.",
        ),
    ),
    "random_walk": (
        Shown(
            "What does a search for a rare key cost, compared with a flood?",
            "lookup", "flooding,random_walk", "copies=1,4,16",
            ("messages_per_hit", "latency p90", "success", "hops"), {**STABLE, "nodes": "200"},
            says="A walk asks one peer after another, so rare keys are slow to find: with one copy of a "
            "key, p90 latency is {1.latency p90@0}, against {latency p90@0} for a flood.",
        ),
        Shown(
            "How much do more walkers help?",
            "lookup", "random_walk", "walkers=1,4,16,64", ("latency p50", "messages_per_hit", "success"),
            {**STABLE, "nodes": "200"},
            says="With 1 to 64 walkers, median latency {latency p50:rises}, and a hit then takes "
            "{messages_per_hit} messages.",
        ),
    ),
    "static_peers": (
        Shown(
            "What does it cost to know all peers?",
            "lookup", "static_peers,chord:formation=converged", SIZES,
            ("links", "hops"), names=("static peers", "Chord"),
            says="Every peer must know all the others: among 256 peers each stores {links} addresses, "
            "against {1.links} in Chord.",
        ),
        Shown(
            "What if some of the peers fail at once, without repairs of the tables?",
            "lookup", "static_peers", CRASHES, ("timeouts", "latency p90", "success"),
            {"nodes": "64", "duration": "1.2"},
            DEAD,
            says="With half of the peers dead, {success} of the lookups succeed, and each tries {timeouts} "
            "dead peers on average.",
        ),
        _silent("static_peers"),
    ),
    "ring_overlay": (
        Shown(
            "What does it cost to know only one's neighbours?",
            "lookup", "ring_overlay,chord", SIZES, ("hops", "upkeep", "latency p90", "links"), STABLE,
            says="Lookups walk around the ring: from 16 to 256 peers, the hops of a lookup {hops:rise}, "
            "where Chord needs {1.hops}.",
        ),
    ),
    "central_index": (
        Shown(
            "How does a single index perform, by number of peers?",
            "lookup", "central_index,chord", SIZES, ("messages per operation", "imbalance", "latency p90"),
            STABLE,
            says="The index is a bottleneck, because it takes part in every lookup: among 256 peers it "
            "handles {imbalance} times the mean load, and the busiest peer of Chord {1.imbalance} "
            "times.",
        ),
        Shown(
            "What if the index is down during a load of two seconds?",
            "lookup", "central_index", "fault=crash:index@0-0.2,crash:index@0-0.5,crash:index@0-1",
            ("success", "failed"), {"duration": "2"}, "the index down for {} s",
            says="Nothing is found without the index: as its outage grows from 0.2 to 1 s, the share of "
            "lookups that succeed {success:rises}.",
        ),
    ),
    "chord": _structured("chord"),
    "pastry": _structured("pastry"),
    "kademlia": _structured("kademlia"),
    "encrypted_chord": (
        Shown(
            "What does sealing every message cost, compared with unencrypted Chord?",
            "lookup", "chord,encrypted_chord", "nodes=16,64",
            ("bytes per operation", "messages per operation", "latency p90"),
            says="Encryption makes messages larger: among 64 peers a lookup sends {1.bytes per operation} "
            "bytes, against {bytes per operation} without it.",
        ),
    ),
    "cyclon": (
        _crashes("cyclon").saying(
            "Views keep dead peers for a while: as 10 to 50 % of the peers fail, the share of the "
            "living that a message reaches {coverage:rises}."
        ),
        _growth("cyclon"),
    ),
    "hyparview": (
        _growth("hyparview").saying(
            "It floods every connection, so each of 256 peers gets {copies_per_delivery} copies of a "
            "message where one would do."
        ),
        _crashes("hyparview"),
    ),
    "scamp": (
        _growth("scamp").saying(
            "Its views grow with the group, and a message is sent to the whole view: from 16 to 256 peers, "
            "the copies that each peer receives {copies_per_delivery:rise}."
        ),
        _crashes("scamp"),
    ),
    "gossip": _epidemic(
        "gossip",
        Shown(
            "To how many others must each of 128 peers send a message so that it reaches all?",
            "broadcast", "gossip", "fanout=1,2,4,6,8", ("coverage", "copies_per_delivery"), {"nodes": "128"},
            "a fanout of {}",
            says="Gossip either misses peers or wastes messages: a small fanout of two reaches only "
            "{coverage@1} of the peers, and the fanout that reaches {coverage} sends each peer "
            "{copies_per_delivery} copies of the same message.",
        ),
    ),
    "anti_entropy": _epidemic(
        "anti_entropy",
        Shown(
            "Each of 64 peers calls another one every 200 ms: which is fastest, push, pull, or both?",
            "broadcast", "anti_entropy", "style=push,pull,push-pull",
            ("seconds_to_last", "messages_per_delivery", "coverage"), {"nodes": "64"}, "{}",
            says="It is slow, because a message needs several cycles to reach all peers: "
            "{seconds_to_last@0} with push, {seconds_to_last@1} with pull, and {seconds_to_last@2} "
            "with both.",
        ),
    ),
    "rumour_mongering": _epidemic(
        "rumour_mongering",
        Shown(
            "After how many useless contacts may a peer stop, so that a message reaches all?",
            "broadcast", "rumour_mongering", "k=1,2,3,4",
            ("coverage", "copies_per_delivery", "seconds_to_last"),
            {"nodes": "64"}, "stop after {} in vain",
            says="A rumour can die out early: it reaches {coverage@0} of the peers if they stop after one "
            "useless contact, and {coverage} after four, for {copies_per_delivery} copies each.",
        ),
    ),
    "averaging": (
        Shown(
            "The peers' values lie between 0 and 100: how do lost messages affect the estimated mean?",
            "aggregate", "averaging",
            "fault=loss:1%@0-9,loss:10%@0-9,loss:50%@0-9", ("error",),
            {"duration": "9", "changes": "0", "rate": "5", "rounds": "99"}, "{} of the messages lost",
            says="Lost messages falsify the result: on a scale of 100, the estimated mean is off by "
            "{error} if half of them are lost.",
        ),
    ),
    "swim": (
        Shown(
            "How long does it take to declare a crashed member dead, with and without time to object?",
            "membership", "swim,swim:suspicion=0", SIZES, ("detection_s", "messages_per_period"),
            {**STABLE, "fault": "crash:4:peer@1-12", "duration": "13"}, "{} members",
            names=("suspected first (default)", "declared dead at once"),
            says="A crashed member is declared dead late, because a suspect first gets time to object, and "
            "more in a larger group: among 256 members it takes {detection_s}, against {1.detection_s} "
            "if the first failed probe suffices.",
        ),
        Shown(
            "How often do lost messages make living members look dead, with and without suspicion?",
            "membership", "swim:suspicion=0,swim:suspicion=3",
            "fault=loss:1%@0-9,loss:10%@0-9,loss:30%@0-9",
            ("wrongly_dead", "messages_per_period", "suspicions"),
            {**STABLE, "nodes": "32", "duration": "9"}, "{} of the messages lost",
            names=("no suspicion", "suspicion"),
            says="With 30 % of the messages lost, living members are declared dead {wrongly_dead} times "
            "without suspicion, and {1.wrongly_dead} with it.",
        ),
    ),
    "multicast": (
        Shown(
            "What if some of the peers fail at once?",
            "broadcast", "multicast:spread=tree,multicast:spread=flood", CRASHES,
            ("coverage", "seconds_to_last"), {**STABLE, "nodes": "64"}, DEAD,
            says="A tree breaks when peers fail: with half of them dead, a message takes {seconds_to_last} "
            "to reach the last one, against {1.seconds_to_last} in a flood.",
        ),
        Shown(
            "What does a tree save, compared with flooding over the same overlay?",
            "broadcast", "multicast:spread=tree,multicast:spread=flood", "nodes=16,64,128",
            ("copies_per_delivery", "seconds_to_last", "stress_most", "upkeep"), STABLE,
            says="Among 128 peers, each gets {copies_per_delivery} copies over a tree and "
            "{1.copies_per_delivery} in a flood.",
        ),
    ),
    "two_computers": (
        Shown(
            "What if a computer does nothing while it waits for the other one?",
            "compute", "two_computers:waiting=serve,two_computers:waiting=hold", "rate=10,100",
            ("unknown",), {"duration": "9"}, names=("keep serving", "block"),
            says="Two computers that block while they call each other can deadlock: at 100 requests a "
            "second, {1.unknown} requests time out, against {unknown} if both keep serving.",
        ),
    ),
}  # fmt: skip
