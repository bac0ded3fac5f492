"""Questions about services."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside

ANSWERS: dict[str, Sequence[Shown]] = {
    "functions": (
        Shown(
            "A request every 2 s: what does it cost, compared with a server, and which requests wait?",
            "compute", "functions", "keep=0,2,10",
            ("cold_share", "gb_seconds", "break_even_rate", "gb_seconds_of_a_server", "warm_p99_ms"),
            {"rate": "0.5", "duration": "9000"}, "idle processes kept for {} s",
            says="You pay with cold starts and a higher price per second: if idle processes are kept for 2 "
            "s, {cold_share@1:%} of the requests wait for a start, and a server is cheaper above "
            "{break_even_rate@1}.",
        ),
        Shown(
            "How long does a cold start take, if the code is loaded, or forked from a process that has it?",
            "compute", "functions", "start=load,fork", ("cold_p50_ms", "cold_p99_ms"),
            {"keep": "0", "rate": "0.5", "duration": "9000"},
            says="The simulator assumes start times that were measured on one machine, and with them a "
            "cold request takes {cold_p50_ms@0} if the code is loaded, and {cold_p50_ms@1} if it is "
            "forked.",
        ),
        Shown(
            "Which functions are billed for waiting, if a request needs three?",
            "compute", "functions", "flow=client,function,chain",
            ("gb_seconds", "waiting_paid_share", "latency p50"),
            {"steps": "3", "rate": "10", "duration": "60"}, "the flow in the {}",
            says="If a function calls the others, {waiting_paid_share@1:%} of the bill is for waiting; if "
            "the client does, {waiting_paid_share@0:%}.",
        ),
    ),
    "microservices": (
        beside("shop", "microservices", "client_server").saying(
            "Splitting the shop into {processes} processes takes its median latency from {1.latency "
            "p50} to {latency p50}; in return, {pro}."
        ),
    ),
    "service_chain": (
        Shown(
            "What does each additional service cost, compared with a single process?",
            "compute", "service_chain:together=true,service_chain:together=false", "services=1,5,25",
            ("latency p50", "messages per operation"), {"duration": "6"},
            says="Every service adds a round trip: with 1 to 25 services, median latency {1.latency "
            "p50:rises}, against {latency p50} in one process.",
        ),
    ),
    "service_oriented": (
        Shown(
            "How much does it save to stay bound to a service?",
            "services", "service_oriented", "keep=0,1,10", ("messages per operation", "latency p50"),
            {"weather": "python", "duration": "12"}, "bindings kept for {} s",
            says="Asking the registry costs messages: an operation takes {messages per operation@0} if "
            "every call looks up its service, and {messages per operation} if bindings are kept for "
            "10 s.",
        ),
        Shown(
            "An instance dies: how much do further instances help?",
            "services", "service_oriented", "instances=1,2,3", ("failed", "failed_calls"),
            {"weather": "python", "fault": "crash:datetime-0@1-4", "duration": "12"},
            says="With one instance {failed@0} operations fail, with two {failed@1}, and with three "
            "{failed@2}.",
        ),
    ),
}  # fmt: skip
