"""Questions about servers and their clients."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import ATTACK, FILES, Shown

SERVERS = (
    Shown(
        "At which load do users have to wait?  Every tenth request waits 10 ms for a disk",
        "compute", "single_threaded,thread_per_connection,thread_pool,event_loop", "rate=100,400,600",
        ("latency p90", "refused_share"), {"duration": "9"},
        says="At 600 requests a second, p90 latency is {latency p90} with one thread, {2.latency p90} with "
        "a pool, and {3.latency p90} with an event loop.",
    ),
    Shown(
        "What if requests wait longer?",
        "compute", "single_threaded,thread_per_connection,thread_pool,event_loop", "blocking=0.002,0.01,0.05",
        ("latency p50",), {"duration": "6"}, "waits of {} s",
        says="With waits of 50 ms, median latency is {latency p50} with one thread, {2.latency p50} with a "
        "pool, and {3.latency p50} with an event loop.",
    ),
)  # fmt: skip

SESSIONS = (
    Shown(
        "One of three servers is killed: how many sessions are lost, and what does an operation cost?",
        "session", "stateful_servers,soft_state,signed_cookies,session_store", "users=20,80",
        ("sessions_lost", "messages per operation", "latency p50"),
        {"fault": "crash:server-0@0.5-1", "duration": "2"},
        says="With 80 users, stateful servers lose {sessions_lost} sessions, signed cookies "
        "{2.sessions_lost}, and a session store {3.sessions_lost}.",
    ),
    Shown(
        "How many bytes does an operation send, by length of the session?",
        "session", "stateful_servers,soft_state,signed_cookies,session_store", "length=5,50",
        ("bytes per operation",), {"duration": "3.6"}, "{} operations in a session",
        says="An operation sends {bytes per operation} bytes with stateful servers, {2.bytes per "
        "operation} with signed cookies, and {3.bytes per operation} with a session store.",
    ),
)  # fmt: skip

_SESSIONS_SAY = {
    "stateful_servers": (
        "A crash takes the server's sessions with it: with 80 users, {sessions_lost} sessions are "
        "lost, against {2.sessions_lost} with signed cookies."
    ),
    "session_store": (
        "Every request must ask the store: an operation takes {3.messages per operation} messages instead "
        "of {messages per operation} with stateful servers, and its median latency is {3.latency p50:times} "
        "as high."
    ),
}
_BYTES_SAY = {
    "soft_state": (
        "Clients must carry enough to restore a session that a server has forgotten: an operation sends "
        "{1.bytes per operation} bytes, against {bytes per operation} with stateful servers."
    ),
    "signed_cookies": (
        "Every request carries the whole session: an operation sends {2.bytes per operation} bytes, "
        "against {bytes per operation} with stateful servers."
    ),
}

ANSWERS: dict[str, Sequence[Shown]] = {
    "single_threaded": (
        SERVERS[0].saying(
            "While one request waits for a disk, all others wait too: at 600 requests a second it refuses "
            "{refused_share} of them, and p90 latency is {latency p90}, against {3.latency p90} for an "
            "event loop."
        ),
        SERVERS[1],
    ),
    "event_loop": (
        Shown(
            "What if the machine has more cores?",
            "compute", "event_loop,thread_pool", "cores=1,4", ("saturation throughput",),
            {"duration": "1.8", "blocks": "0"},
            says="An event loop uses one core: on a machine with four it handles {saturation throughput}, "
            "where a pool of threads handles {1.saturation throughput}.",
        ),
        *SERVERS,
    ),
    "thread_per_connection": (
        Shown(
            "What if more requests arrive than the core can handle?",
            "compute", "thread_per_connection:threads=10000,thread_pool", "rate=500,1500",
            ("latency p50", "refused_share"), {"duration": "6", "blocks": "0"},
            names=("a thread per connection", "thread pool"),
            says="Without a queue or a limit on threads, an overload slows down all requests: median "
            "latency reaches {latency p50}, against {1.latency p50} for a pool, which refuses "
            "{1.refused_share} of them.",
        ),
        *SERVERS,
    ),
    "thread_pool": (
        Shown(
            "What if all threads of the pool wait for a disk?",
            "compute", "thread_pool,event_loop", "blocking=0.01,0.5", ("latency p50",),
            {"rate": "300", "duration": "12"}, "waits of {} s",
            says="A pool runs out of threads when they block: as the waits grow from 10 to 500 ms, its "
            "median latency {latency p50:rises}, where an event loop has {1.latency p50}.",
        ),
        *SERVERS,
    ),
    **{name: (SESSIONS[0].saying(says), SESSIONS[1]) for name, says in _SESSIONS_SAY.items()},
    **{name: (SESSIONS[1].saying(says), SESSIONS[0]) for name, says in _BYTES_SAY.items()},
    "io_module": (
        Shown(
            "What does a call take, if the module is a function, a thread, a process or a socket away?",
            "compute", "io_module", "boundary=function,thread,process,socket", ("call_us",),
            {"on": "local", "work": "0", "blocks": "0", "clients": "1", "duration": "1", "rounds": "3"},
            "{}",
            says="Compared with doing the same work in the caller's own thread, a call on this machine "
            "takes {call_us@1:times} as long in another thread, {call_us@2:times} in another process, and "
            "{call_us@3:times} through a socket.",
        ),
    ),
    "client_server": (
        Shown(
            "How much do more cores help, and what does an outage of one second cost?",
            "shop", "client_server", "cores=1,4", ("saturation throughput", "failed"),
            {"fault": "crash:server@0.5-1.5", "duration": "2", "rounds": "1"},
            says="It scales only as far as its database, which has one writer: throughput is {saturation "
            "throughput@0} on one core and {saturation throughput} on four; and an outage of one second "
            "fails {failed} operations.",
        ),
        *FILES,
        ATTACK,
    ),
    "single_server": (
        Shown(
            "How much do more cores help, and what does an outage of one second cost?",
            "kv", "single_server", "cores=1,2,4", ("saturation throughput", "latency max"),
            {"handler-cost": "100us", "fault": "crash:server@0.5-1.5", "duration": "2"},
            says="It scales only with its one machine: from one to four cores, throughput {saturation "
            "throughput:rises}; and when it is down for a second, clients wait for up to {latency max}.",
        ),
        Shown(
            "What does a crash of the server cost?",
            "kv", "single_server", "fault=crash:server@0-0.5,crash:server@0-2",
            ("latency max", "failed", "unknown"),
            {"duration": "3"}, "the server down for {} s",
            says="Clients wait until it is back: the slowest operation takes {latency max@0} after an "
            "outage of half a second, and {latency max} after one of two.",
        ),
    ),
}  # fmt: skip
