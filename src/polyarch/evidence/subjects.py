"""Subjects of a course that no single architecture stands for, with the comparisons that answer them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from polyarch.evidence.answers import ANSWERS
from polyarch.evidence.answers.client_server import SERVERS, SESSIONS
from polyarch.evidence.answers.services import RESTARTS, TOTALS
from polyarch.evidence.answers.spec import ATTACK, FILES, STABLE, Shown


class Subject(NamedTuple):
    """A question for ``polyarch answer``."""

    question: str
    shown: Sequence[Shown]
    in_short: int = 1
    """How many of the first comparisons give the short answer."""
    examples: Mapping[str, str] = {}
    """By the word for a product: its place in the subject."""


def _of(architecture: str, varied: str) -> Shown:
    return next(one for one in ANSWERS[architecture] if one.vary.startswith(f"{varied}="))


_COMPLEXITY = Shown(
    "How much is there to operate in the same shop, and what does a new version of one module interrupt?",
    "shop",
    "microservices,client_server,three_tier",
    figures=("processes", "links between roles", "ways to fail", "modules that restart together"),
    says="As microservices the shop has {links between roles} links between its parts, and fails in "
    "{ways to fail} different ways. On one server it either works or does not, but a change to one module "
    "restarts all {1.modules that restart together}.",
    saturate=False,
)
_LANGUAGES = Shown(
    "The weather service is rewritten in JavaScript, and called over HTTP: what changes in a live run?",
    "services",
    "service_oriented",
    "weather=python,node",
    ("processor time per operation", "memory", "mean latency of weather", "failed"),
    {"on": "local", "duration": "9"},
    columns=("all in Python", "weather in Node.js"),
    says="With one service in another language, {failed} operations fail. The system then takes "
    "{processor time per operation:times} the processor time and {memory:times} the memory.",
)
_SILENT, _HALF_DEAD = (one for one in ANSWERS["chord"] if one.vary.startswith("fault="))
_MEMBERS = Shown(
    "Does capacity grow with the members, if each message takes 1 ms of processor time?",
    "kv",
    "chord",
    "nodes=8,16,64",
    ("saturation throughput", "messages per operation"),
    {**STABLE, "keys": "1000", "handler-cost": "1ms", "duration": "2"},
    "{} peers",
    says="Every member also serves, so capacity grows with the members: from 8 to 64 peers, the throughput "
    "of a key-value store on Chord {saturation throughput:rises}.",
)
_INDISPENSABLE = Shown(
    "Is any node indispensable?",
    "lookup",
    "chord,central_index",
    given={**STABLE, "nodes": "16", "duration": "2"},
    says="No node is indispensable: Chord keeps working after the loss of {spare}. With a central index, "
    "everything stops without {1.vital}.",
    saturate=False,
)
_DESIGNS = (
    "A server must not stop while one request waits: at 600 requests a second, p90 latency is {latency p90} "
    "with one blocking thread, {2.latency p90} with a pool of threads, and {3.latency p90} with a "
    "finite-state machine (an event loop)."
)
_UP_OR_OUT = "service_mapping:mapping=one:cores=4,service_mapping:mapping=partition"
_SCALING = (
    Shown(
        "Four cores in one server, or four servers with a quarter of the keys each: which handles more?",
        "kv",
        _UP_OR_OUT,
        "skew=0,2",
        ("saturation throughput",),
        {"keys": "1000"},
        names=("scaled up", "scaled out"),
        columns=("equally popular keys", "a few hot keys"),
        says="Scaling out matches scaling up only if the load divides evenly: one server with four cores "
        "handles {saturation throughput}, and four servers handle {1.saturation throughput@0}, or "
        "{1.saturation throughput} if a few keys are hot.",
    ),
    Shown(
        "What does the crash of one machine stop?",
        "kv",
        _UP_OR_OUT,
        "fault=crash:server-0@1-2,crash:server-0@1-4",
        ("failed",),
        {"duration": "6"},
        names=("scaled up", "scaled out"),
        columns=("down for 1 s", "down for 3 s"),
        says="A crash stops all of a large server, but only a part of a cluster: an outage of three seconds "
        "fails {failed} operations on the large server, and {1.failed} in the cluster.",
    ),
)
SUBJECTS = {
    "server_design": Subject(
        "Should a server use one thread, many threads, or a finite-state machine?",
        (
            SERVERS[0].saying(_DESIGNS),
            SERVERS[1],
            _of("event_loop", "cores"),
            _of("thread_per_connection", "rate"),
        ),
        examples={
            "erlang": "An Erlang server gives each connection a process of its own.  That is the design of "
            "thread_per_connection, with processes that cost far less than threads.",
            "flask": "Flask's built-in server starts a thread for each request, like thread_per_connection.  "
            "In production, Flask usually runs in a fixed number of workers, like thread_pool.",
        },
    ),
    "server_state": Subject("Should servers be stateful or stateless?", SESSIONS, in_short=2),
    "scaling_up_or_out": Subject(
        "Is a larger machine better than more machines?",
        (*_SCALING, _of("replicated", "servers")),
        in_short=2,
    ),
    "splitting_functionality": Subject(
        "What does it cost to give each function its own server, and what does it give?",
        (ANSWERS["microservices"][0], ANSWERS["three_tier"][0], _of("service_chain", "services")),
    ),
    "request_switching": Subject(
        "Should the transport layer, the application layer or the DNS choose the server?",
        (_of("transport_switch", "clients"), _of("dns_round_robin", "ttl"), *ANSWERS["application_switch"]),
        in_short=2,
    ),
    "single_point_of_failure": Subject(
        "Which part stops everything when it fails, and what does it cost to have none?",
        (
            ANSWERS["replicated"][1].saying(
                "Replicating one tier is not enough: with three logic servers, the shop still stops without "
                "{vital}."
            ),
            ANSWERS["highly_available"][0].saying(
                "To survive the loss of {spare}, the shop needs {cores} cores instead of {1.cores}."
            ),
            _INDISPENSABLE,
        ),
        in_short=2,
    ),
    "peer_to_peer": Subject(
        "What is special about a peer-to-peer system?",
        (_MEMBERS, _INDISPENSABLE, *FILES, _HALF_DEAD, _SILENT),
        in_short=2,
    ),
    "security": Subject(
        "What can an attacker do, and what does protection cost?",
        (
            ATTACK,
            _of("encrypted_chord", "nodes"),
            _of("volunteers", "quorum"),
            _of("mobile_code", "instructions"),
        ),
    ),
    "concurrency_control": Subject(
        "What goes wrong without locks, and what do they cost?", (_of("two_phase_commit", "rate"), TOTALS)
    ),
    "complexity": Subject("What makes a system harder to operate?", (_COMPLEXITY, RESTARTS)),
    "technology_diversity": Subject("What does a service in another language cost?", (_LANGUAGES,)),
}
