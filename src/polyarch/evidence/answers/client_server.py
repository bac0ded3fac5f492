"""Questions about servers and their clients."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import FILES, Shown, beside

_SERVERS = (
    Shown(
        "At which load do users have to wait?  Every tenth request waits 10 ms for a disk",
        "compute", "single_threaded,thread_per_connection,thread_pool,event_loop", "rate=100,400,800",
        ("latency p90", "refused_share"), {"duration": "3"},
    ),
    Shown(
        "What if requests wait longer?",
        "compute", "single_threaded,thread_per_connection,thread_pool,event_loop", "blocking=0.002,0.01,0.05",
        ("latency p50",), {"duration": "6"}, "waits of {} s",
    ),
)  # fmt: skip

_SESSIONS = (
    Shown(
        "One of three servers is killed: how many sessions are lost, by number of users?",
        "session", "stateful_servers,soft_state,signed_cookies,session_store", "users=20,80",
        ("sessions_lost", "messages per operation"), {"fault": "crash:server-0@0.5-1", "duration": "6"},
    ),
    Shown(
        "How many bytes does an operation send, by length of the session?",
        "session", "stateful_servers,soft_state,signed_cookies,session_store", "length=5,50",
        ("bytes per operation",), {"duration": "3.6"}, "{} operations in a session",
    ),
)  # fmt: skip

ANSWERS: dict[str, Sequence[Shown]] = {
    **dict.fromkeys(("single_threaded", "thread_per_connection", "thread_pool", "event_loop"), _SERVERS),
    **dict.fromkeys(("stateful_servers", "soft_state", "signed_cookies", "session_store"), _SESSIONS),
    "io_module": (
        Shown(
            "What does a call take, if the module is a function, a thread, a process or a socket away?",
            "compute", "io_module", "boundary=function,thread,process,socket", ("call_us",),
            {"on": "local", "work": "0", "blocks": "0", "clients": "1", "duration": "1", "rounds": "3"},
        ),
    ),
    "client_server": (beside("shop", "client_server", "microservices"), *FILES),
    "single_server": (
        Shown(
            "How scalable is this?",
            "kv", "single_server", "cores=1,2,4", ("saturation throughput", "latency p50"),
            {"handler-cost": "100us"},
        ),
        Shown(
            "What does a crash of the server cost?",
            "kv", "single_server", "fault=crash:server@0-0.5,crash:server@0-2",
            ("latency max", "failed", "unknown"),
            {"duration": "9"}, "the server down for {} s",
        ),
    ),
}  # fmt: skip
