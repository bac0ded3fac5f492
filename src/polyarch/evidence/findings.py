"""The figures behind each claim's ruling, as a sentence with fields (``sentences.py``), by its number."""

FINDINGS = {
    1: "From one to four cores, throughput {saturation throughput:rises}. The simulator assumes that "
       "requests share no lock.",
    2: "From one to four servers with independent requests, throughput {saturation throughput:rises}.",
    3: "The shop has {1.processes} process on one server and {processes} as microservices. This counts "
       "parts; it does not measure trust.",
    4: "Every operation stops without {vital}.",
    5: "From 1 to 64 clients, median latency {latency p50:rises}; together they then complete "
       "{throughput of the clients}.",
    6: "With client and server on one machine, {failed} operations fail at 500 a second.",
    7: "Chord keeps working after the loss of {spare}; with a central index, all lookups stop without "
       "{1.vital}.",
    8: "From 16 to 256 peers, the hops of a lookup {hops:rise}.",
    9: "{success@2} of the lookups succeed with half of the peers dead, and {success} with 70 % dead. Here "
       "dead peers refuse connections; `polyarch answer chord` shows the cost of silent ones.",
    10: "The busiest of 8 peers handles {imbalance@0} times the mean load, and the busiest of 64 peers "
        "{imbalance} times.",
    11: "Among 64 peers, the busiest one of Chord handles {imbalance} times the mean load, and a central "
        "index {1.imbalance} times.",
    12: "Without repairs, {lost_files@0} files are lost with 10 % of the peers dead, {lost_files@1} with 30 "
        "%, and {lost_files} with 50 %.",
    13: "The last of 32 clients has the file after {last_client_s} in a swarm, and after {1.last_client_s} "
        "from one server.",
    14: "With 32 clients, the origin sends {origin_share} of the bytes in a swarm, and {1.origin_share} as "
        "the only server.",
    15: 
        "If peers choose their neighbours every second, free riders have the file after {free_riders_s@0} "
        "and the others after {givers_s@0}. Here a fast origin and finished peers serve everybody; "
        "`polyarch laws BT-05` measures a swarm without them."
    ,
    16: "Three logic servers handle {saturation throughput:times} the load of one if the logic is the "
        "bottleneck, and {saturation throughput@0:times} if it is not.",
    17: "With the same front and logic on three database servers, {failed} operations fail, and the latency "
        "of a checkout {mean latency of checkout:rises}.",
    18: "Over links of 10 ms, the median request takes {latency p50} with three tiers and {1.latency p50} "
        "with one server.",
    19: "After an upgrade, {failed@0} operations fail if callers understand only the old version, "
        "{failed@1} if only the new one, and {failed} if both.",
    20: "When an instance dies, {failed@0} operations fail if it was the only one, and {failed@1} if there "
        "is a second.",
    21: "With reports, the operations that use each service {uses_per_service:rise}, and {failed} fail. "
        "This shows one case of reuse, not how common it is.",
    22: "With the weather service in JavaScript and the others in Python, {failed} operations fail in a "
        "live run.",
    23: 
        "Only the loss of {vital} stops every operation. Without any other part, some or all kinds of "
        "operation keep working."
    ,
    24: "As microservices, the shop has {links between roles} links between its parts instead of "
        "{1.links between roles}, and the loss of a process has {ways to fail} different effects.",
    25: "The median request takes {latency p50} with microservices and {1.latency p50} on one server.",
    26: "Each core handles {throughput per core} with microservices and {1.throughput per core} on one "
        "server. On all their machines, microservices handle {saturation throughput:times} the server's "
        "load.",
    27: "Three processes of the product service handle {saturation throughput:times} the load of one if "
        "that service is the bottleneck, and {saturation throughput@0:times} if it is not.",
    28: "{failed@2} operations fail while the order service restarts, and {failed@1} while the product "
        "service does, whose reads are not retried.",
    29: "Over links of 20 ms, {wrong_totals} totals are wrong with sagas and {1.wrong_totals} with "
        "two-phase commit.",
    30: "With 16 arrivals or orderly departures a second, {success} of the lookups succeed, and p90 latency "
        "is {latency p90}. `polyarch answer chord` shows the cost of crashes.",
    31: "Every replica must apply the 10 % of writes: one server handles {saturation throughput@0}, two "
        "handle {saturation throughput@1}, and eight {saturation throughput}.",
    32: "From two to eight servers behind a switch that reads each request, throughput "
        "{saturation throughput:rises}.",
    33: 
        "With Raft, the slowest operation takes {latency max@0} if the leader's process crashes, and "
        "{latency max} if its machine falls silent. These are medians of three rounds; the claim must hold "
        "in every round."
    ,
    34: "With writes to one of five copies, {stale_reads@0} reads are stale if they ask one copy, and "
        "{stale_reads} if they ask all five; the median operation then takes {latency p50}.",
    35: "A write takes {latency p50@0:times} as long with Raft as on one server over links of 0.1 ms, and "
        "{latency p50:times} as long over links of 10 ms.",
    36: "With a clock that is off by 1 s, {lost_keys} keys lose a write if the latest timestamp wins, and "
        "{1.lost_keys} with version vectors. With 10 ms, {lost_keys@0} do.",
    37: "Four servers can handle 400 requests a second. With one dead, {failed@1} requests fail at 250 a "
        "second, and {failed} at 350.",
    38: "With the consumers down for 3 s, {missing} events are lost.",
    39: "Eight clients complete {throughput of the clients@0}, and 64 clients {throughput of the clients}.",
    40: "On four cores, from 1 to 16 clients, throughput {throughput of the clients:rises}.",
    41: "If some requests wait 50 ms for a disk, p90 latency is {latency p90} with an event loop and "
        "{1.latency p90} with one blocking thread.",
    42: "Over links of 10 ms, the median request takes {latency p50} with stateful servers and "
        "{1.latency p50} with a session store.",
    43: "With 80 users, the crash of one server loses {sessions_lost} sessions with stateful servers and "
        "{1.sessions_lost} with signed cookies.",
    44: "An operation sends {bytes per operation} bytes with signed cookies and {1.bytes per operation} "
        "with stateful servers.",
    45: "From one to four servers, throughput {saturation throughput:rises}.",
    46: "If the servers change their signing key every 5 s, {sessions_lost} sessions are lost; if they "
        "change it every 0.2 s, {sessions_lost@0} are.",
    47: "Four partitions handle {saturation throughput@0:times} the load of one server if all operations "
        "write, and {saturation throughput:times} if 99 % read.",
    48: "Four replicas handle {saturation throughput@0:times} the load of one server if all operations "
        "write, and {saturation throughput:times} if 99 % read.",
    49: "With caches, a server handles {saturation throughput@0:times} the load if all operations write, "
        "and {saturation throughput:times} if 99 % read. The caches are further machines.",
    50: "With majority quorums, {unknown@0} operations time out if a server crashes, and {unknown} if its "
        "machine falls silent; the slowest of the others then takes {latency max}.",
    52: "At their higher price per second, functions cost {cost_ratio@0} times as much as a server at one "
        "request a second, {cost_ratio@2} times at 50, and {cost_ratio} times at 300.",
    53: "At 90 % load, p90 latency is {latency p90} if busy computers send work away, and {1.latency p90} "
        "if they do not.",
    54: "Moving the code transfers {payload} bytes. Fetching the data transfers {1.payload@0} for one "
        "record at each site, and {1.payload} for a hundred.",
    55: "With ten hostile programs a second, {intruders_done} of them finish and {failed} surveys fail. "
        "This tests a few known attacks on one sandbox; it proves no safety.",
    56: "Raft answers {side_1_answered put} of the writes and {side_1_answered get} of the reads on the "
        "minority's side, and {side_2_answered put} of the writes on the majority's.",
    57: "A sloppy quorum answers {side_1_answered put} of the writes on the minority's side, and "
        "{stale_reads} reads return a value that was already overwritten.",
    58: "Among 16 peers, a lookup sends {bytes per operation} bytes with encryption and "
        "{1.bytes per operation} without.",
    59: "If some requests wait half a second for a disk, median latency is {latency p50} with the pool and "
        "{1.latency p50} with an event loop. With waits of 10 ms, the pool has {latency p50@0}.",
    60: "With 80 users, stateful servers hold {sessions_held} sessions, and servers with signed cookies "
        "{1.sessions_held}.",
    61: "If half of the operations read, {failed@1} fail with four partitions and {1.failed@1} with one "
        "server.",
    62: "If 99 % of the operations read, {failed} fail with caches and {1.failed} without. If all of them "
        "write, {failed@0} fail with caches.",
    63: "A crash is noticed by the requests that were running: if each takes 0.3 s, {failed} fail and "
        "{unknown} have an unknown outcome.",
}  # fmt: skip
