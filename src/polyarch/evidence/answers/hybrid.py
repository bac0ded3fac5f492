"""Questions about partly centralised architectures."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import CRASHING, DEAD, FILES, STABLE, Shown

_GONE = {"size": "8", "pieces": "32", "duration": "99"}

ANSWERS: dict[str, Sequence[Shown]] = {
    "swarm": (
        *FILES,
        Shown(
            "The last piece: the origin leaves, and returns at 30 s.  Must the clients wait for it?",
            "files", "swarm", "fault=crash:origin@0.5-30,crash:origin@2-30,crash:origin@8-30",
            ("last_client_s",), _GONE, "the origin gone after {} s",
        ),
        Shown(
            "Some of 16 clients upload nothing: how long do these free riders and the others need?",
            "files", "swarm", "selfish=0,4,8,12",
            ("last_client_s", "free_riders_s", "givers_s", "origin_share"),
            {"size": "8", "pieces": "32", "interval": "1"}, "{} free riders",
        ),
        Shown(
            "The tracker fails at some moment: which clients still get the file?",
            "files", "swarm", "fault=crash:tracker@0-99,crash:tracker@1-99",
            ("failed", "clients_without_file", "last_client_s"), _GONE, "the tracker gone after {} s",
        ),
        Shown(
            "Clients leave some time after their download: what does that cost the last ones?",
            "files", "swarm", "stay=0,2,1000", ("last_client_s", "origin_share"),
            {"size": "8", "pieces": "32"}, "clients that stay for {} s",
        ),
    ),
    "superpeers": (
        Shown(
            "How much more work has a superpeer than a leaf, as an index or as a broker?",
            "lookup", "superpeers:mode=index,superpeers:mode=broker", "nodes=16,64",
            ("superpeer_load", "messages per operation", "imbalance"),
        ),
        Shown(
            "A superpeer dies: what can leaves find until they notice, with and without a redundant one?",
            "lookup", "superpeers:redundancy=1,superpeers:redundancy=2", "refresh=1,10,100",
            ("success", "upkeep"),
            {"copies": "1", "nodes": "64", "clusters": "4", "rate": "10", "fault": "crash:leader@1-20",
             "duration": "20"}, "{} s until they notice",
        ),
        Shown(
            "What if peers constantly join and crash?",
            "lookup", "superpeers", "churn=poisson:1:crash,poisson:4:crash",
            ("success", "timeouts", "upkeep"), {"nodes": "32", "rate": "20"}, CRASHING,
        ),
    ),
    "edges": (
        Shown(
            "How much freshness does it cost to reduce the origin's load?",
            "pages", "edges", "max-age=0,1,4,16",
            ("origin_load", "outdated", "staleness_s", "latency p50"), {"duration": "24", "rate": "200"},
            "copies used for {} s",
        ),
        Shown(
            "Does it help if the origin notifies caches of new versions (purging)?",
            "pages", "edges:purge=false,edges:purge=true", "max-age=4,60",
            ("staleness_s", "origin_load", "outdated"), {"duration": "30", "rate": "200"},
            "copies used for {} s",
        ),
        Shown(
            "The copies of a popular object expire: how many requests for it reach the origin at once?",
            "pages", "edges:coalesce=false,edges:coalesce=true", "rate=100,500,2000",
            ("stampede", "origin_load", "latency p90"),
            {"duration": "6", "max-age": "1", "objects": "10", "popularity": "zipf"},
        ),
        Shown(
            "An edge dies: how many requests fail, by lifetime of the name server's answers?",
            "pages", "edges:answers=1,edges:answers=2", "ttl=1,5,20",
            ("failed", "origin_load", "latency p90"),
            {"fault": "crash:edge-0@5-25", "duration": "30", "rate": "200"}, "a TTL of {} s",
        ),
        Shown(
            "Edges ask the origin, a parent cache, or the object's owner: how much does that save?",
            "pages", "edges:cooperation=none,edges:cooperation=parent,edges:cooperation=peers",
            "max-age=4,16", ("origin_load", "latency p50", "staleness_s"), {"duration": "24", "rate": "200"},
            "copies used for {} s",
        ),
    ),
    "peer_storage": (
        Shown(
            "Some of the peers fail: do two copies or erasure codes of the same size preserve more files?",
            "archive", "peer_storage:needed=1:pieces=2,peer_storage:needed=8:pieces=16",
            "fault=crash:15%:peer@0.1-2,crash:25%:peer@0.1-2", ("lost_files", "failed"),
            {**STABLE, "nodes": "128", "repair": "0", "files": "200", "size": "1", "duration": "3",
             "clients": "1", "rounds": "5"}, DEAD,
        ),
        Shown(
            "Peers constantly join and crash: what do repairs cost, and are files lost?",
            "archive", "peer_storage:needed=1:pieces=2,peer_storage:needed=8:pieces=16",
            "churn=poisson:0.5:crash,poisson:2:crash", ("repair_traffic", "lost_files"),
            {**STABLE, "nodes": "32", "clients": "1"}, CRASHING,
        ),
    ),
    **dict.fromkeys(("tree",), FILES),
}  # fmt: skip
