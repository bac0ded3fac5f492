"""Questions about partly centralised architectures."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import ATTACK, CRASHING, DEAD, FILES, STABLE, Shown

_GONE = {"size": "8", "pieces": "32", "duration": "33"}
_CODES = ("two copies", "erasure code, 8 of 16")

ANSWERS: dict[str, Sequence[Shown]] = {
    "swarm": (
        Shown(
            "The last piece: the origin leaves, and returns at 30 s.  Must the clients wait for it?",
            "files", "swarm", "fault=crash:origin@0.5-30,crash:origin@2-30,crash:origin@8-30",
            ("last_client_s",), _GONE, "the origin gone after {} s",
            says="A swarm stalls if its only source leaves before every piece is out: the download takes "
            "{last_client_s@0} if the origin is gone from 0.5 to 30 s, and {last_client_s} if it stays "
            "for 8 s.",
        ),
        *FILES,
        ATTACK,
        Shown(
            "Some of 16 clients upload nothing: how long do these free riders and the others need?",
            "files", "swarm", "selfish=0,4,8,12",
            ("last_client_s", "free_riders_s", "givers_s", "origin_share"),
            {"size": "8", "pieces": "32", "interval": "1"}, "{} free riders",
            says="With 4 free riders, they have the file after {free_riders_s@1}, and the clients that "
            "upload after {givers_s@1}.",
        ),
        Shown(
            "The tracker fails at some moment: which clients still get the file?",
            "files", "swarm", "fault=crash:tracker@0-99,crash:tracker@1-99",
            ("failed", "clients_without_file", "last_client_s"), _GONE, "the tracker gone after {} s",
            says="If it is gone from the start, {failed@0} distribution fails; if it goes after a second, "
            "{clients_without_file} clients lack the file.",
        ),
        Shown(
            "Clients leave some time after their download: what does that cost the last ones?",
            "files", "swarm", "stay=0,2,1000", ("last_client_s", "origin_share"),
            {"size": "8", "pieces": "32"}, "clients that stay for {} s",
            says="The last client needs {last_client_s@0} if the others leave at once, and {last_client_s} "
            "if they stay.",
        ),
    ),
    "superpeers": (
        Shown(
            "How much more work has a superpeer than a leaf, as an index or as a broker?",
            "lookup", "superpeers:mode=index,superpeers:mode=broker", "nodes=16,64",
            ("superpeer_load", "messages per operation", "imbalance"),
            says="Load concentrates on a few peers: among 64 peers, a superpeer that keeps the index "
            "handles {superpeer_load} times as many messages as a leaf.",
        ),
        Shown(
            "A superpeer dies: what can leaves find until they notice, with and without a redundant one?",
            "lookup", "superpeers:redundancy=1,superpeers:redundancy=2", "refresh=1,10,100",
            ("success", "upkeep"),
            {"copies": "1", "nodes": "64", "clusters": "4", "rate": "10", "fault": "crash:leader@1-20",
             "duration": "20"}, "{} s until they notice",
            names=("one superpeer", "two superpeers"),
            says="Until the leaves notice, their keys are hidden: {success} of the lookups succeed, and "
            "{1.success} with a redundant superpeer.",
        ),
        Shown(
            "What if peers constantly join and crash?",
            "lookup", "superpeers", "churn=poisson:1:crash,poisson:4:crash",
            ("success", "timeouts", "upkeep"), {"nodes": "32", "rate": "20", "duration": "6"}, CRASHING,
            says="With 1 to 4 crashes a second, the share of lookups that succeed {success:rises}.",
        ),
    ),
    "edges": (
        Shown(
            "How much freshness does it cost to reduce the origin's load?",
            "pages", "edges", "max-age=0,1,4,16",
            ("origin_load", "outdated", "staleness_s", "latency p50"), {"duration": "24", "rate": "200"},
            "copies used for {} s",
            says="Relieving the origin costs freshness: as copies are kept from 0 to 16 s, the origin's "
            "share of the requests {origin_load:rises}, and {outdated} of the answers are then "
            "outdated.",
        ),
        Shown(
            "Does it help if the origin notifies caches of new versions (purging)?",
            "pages", "edges:purge=false,edges:purge=true", "max-age=4,60",
            ("staleness_s", "origin_load", "outdated"), {"duration": "30", "rate": "200"},
            "copies used for {} s",
            names=("no purging", "purging"),
            says="With copies that last a minute, answers are up to {staleness_s} out of date without "
            "purging, and {1.staleness_s} with it.",
        ),
        Shown(
            "The copies of a popular object expire: how many requests for it reach the origin at once?",
            "pages", "edges:coalesce=false,edges:coalesce=true", "rate=100,500,2000",
            ("stampede", "origin_load", "latency p90"),
            {"duration": "6", "max-age": "1", "objects": "10", "popularity": "zipf"},
            names=("no coalescing", "coalescing"),
            says="At 2,000 requests a second, an edge fetches one object up to {stampede} times at once; "
            "with coalescing, {1.stampede}.",
        ),
        Shown(
            "An edge dies: how many requests fail, by lifetime of the name server's answers?",
            "pages", "edges:answers=1,edges:answers=2", "ttl=1,5,20",
            ("failed", "origin_load", "latency p90"),
            {"fault": "crash:edge-0@5-25", "duration": "30", "rate": "200"}, "a TTL of {} s",
            names=("one edge known", "two edges known"),
            says="With a TTL of 20 s, {failed} requests fail if readers know one edge, and {1.failed} if "
            "they know two.",
        ),
        Shown(
            "Edges ask the origin, a parent cache, or the object's owner: how much does that save?",
            "pages", "edges:cooperation=none,edges:cooperation=parent,edges:cooperation=peers",
            "max-age=4,16", ("origin_load", "latency p50", "staleness_s"), {"duration": "24", "rate": "200"},
            "copies used for {} s",
            names=("origin", "parent cache", "object's owner"),
            says="With copies that last 4 s, the origin gets {origin_load@0} of the requests without "
            "cooperation, {1.origin_load@0} with a parent, and {2.origin_load@0} with peers.",
        ),
    ),
    "peer_storage": (
        Shown(
            "Peers constantly join and crash: what do repairs cost, and are files lost?",
            "archive", "peer_storage:needed=1:pieces=2,peer_storage:needed=8:pieces=16",
            "churn=poisson:0.5:crash,poisson:2:crash", ("repair_traffic", "lost_files"),
            {**STABLE, "nodes": "32", "clients": "1", "duration": "6"}, CRASHING,
            names=_CODES,
            says="Churn costs repairs or files: at two crashes a second, two copies lose {lost_files} "
            "files, while erasure codes lose {1.lost_files} but transfer {1.repair_traffic:times} as "
            "much in repairs.",
        ),
        Shown(
            "Some of the peers fail: do two copies or erasure codes of the same size preserve more files?",
            "archive", "peer_storage:needed=1:pieces=2,peer_storage:needed=8:pieces=16",
            "fault=crash:15%:peer@0.1-2,crash:25%:peer@0.1-2", ("lost_files", "failed"),
            {**STABLE, "nodes": "128", "repair": "0", "files": "200", "size": "1", "duration": "0.6",
             "clients": "1", "rounds": "5"}, DEAD,
            names=_CODES,
            says="When a quarter of the peers fail, {lost_files} of 200 files are lost with two copies, "
            "and {1.lost_files} with erasure codes of the same size.",
        ),
    ),
    "tree": (
        Shown(
            "How does the download time depend on the number of children?",
            "files", "tree", "fanout=1,2,4", ("last_client_s", "origin_share"), {"nodes": "32"},
            columns=("1 child (a chain)", "2 children", "4 children"),
            says="A parent divides its upload among its children, and the leaves upload nothing: the last "
            "of 32 clients has the file after {last_client_s@0} in a chain, {last_client_s@1} with two "
            "children each, and {last_client_s} with four.",
        ),
        FILES[0],
    ),
}  # fmt: skip
