"""Questions about services."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside

PAID = Shown(
    "Idle processes are kept for 2 s: which requests wait, and what is the bill, by load?",
    "compute", "functions", "rate=1,10,50,300", ("cold_share", "cost_ratio"),
    {"keep": "2", "duration": "300", "rounds": "1"}, "{} requests a second",
    says="You pay with cold starts when requests are rare, and with a higher bill when they are frequent: "
    "{cold_share@0} start cold at one request a second, and at 300 a second functions cost {cost_ratio} "
    "times as much as a server.",
)  # fmt: skip
RESTARTS = Shown(
    "Deployment: what fails while one service is restarted under load?",
    "shop", "microservices",
    "fault=" + ",".join(f"crash:{one}@0.2-0.4" for one in ("users", "products", "orders", "payments")),
    ("failed", "unknown"), {"rate": "300", "duration": "1"}, "a restart of {}",
    says="A restart goes unnoticed only if the callers retry: {failed@2} operations fail while the order "
    "service restarts, and {failed@1} while the product service does, whose reads are not retried.",
)  # fmt: skip
TOTALS = Shown(
    "Consistency: what do readers see if each service commits separately?",
    "bank", "sagas,two_phase_commit", "latency=1ms,5ms,20ms", ("wrong_totals", "latency p50"),
    {"totals": "0.1", "rate": "50", "duration": "6"}, "links of {}",
    says="Readers see half-finished changes: over links of 20 ms, {wrong_totals} totals are wrong with a "
    "saga and {1.wrong_totals} with two-phase commit.",
)  # fmt: skip

ANSWERS: dict[str, Sequence[Shown]] = {
    "functions": (
        PAID,
        Shown(
            "A request every 2 s: how much does it help to keep idle processes?",
            "compute", "functions", "keep=0,2,10", ("cold_share", "gb_seconds", "gb_seconds_of_a_server"),
            {"rate": "0.5", "duration": "9000"}, "idle processes kept for {} s",
            says="If idle processes are kept for 10 s instead of not at all, the share of cold starts "
            "{cold_share:rises}.",
        ),
        Shown(
            "How long does a cold start take, if the code is loaded, or forked from a process that has it?",
            "compute", "functions", "start=load,fork", ("cold_p50_ms", "cold_p99_ms"),
            {"keep": "0", "rate": "0.5", "duration": "9000"}, "{}",
            says="The simulator assumes start times that were measured on one machine, and with them a "
            "cold request takes {cold_p50_ms@0} if the code is loaded, and {cold_p50_ms@1} if it is "
            "forked.",
        ),
        Shown(
            "Which functions are billed for waiting, if a request needs three?",
            "compute", "functions", "flow=client,function,chain",
            ("gb_seconds", "waiting_paid_share", "latency p50"),
            {"steps": "3", "rate": "10", "duration": "60"}, "the flow in the {}",
            says="If a function calls the others, {waiting_paid_share@1} of the bill is for waiting; if "
            "the client does, {waiting_paid_share@0}.",
        ),
    ),
    "microservices": (
        beside("shop", "microservices", "client_server").saying(
            "Splitting makes the median request take {latency p50:times} as long, and each core handles "
            "{throughput per core} instead of {1.throughput per core}; in return, only the loss of {vital} "
            "stops the whole shop."
        ),
        RESTARTS,
        TOTALS,
    ),
    "service_chain": (
        Shown(
            "What does each additional service cost, compared with a single process?",
            "compute", "service_chain:together=true,service_chain:together=false", "services=1,5,25",
            ("latency p50", "messages per operation"), {"duration": "6"},
            names=("one process", "separate services"),
            says="Every service adds a round trip: with 1 to 25 services, median latency {1.latency "
            "p50:rises}, against {latency p50} in one process.",
        ),
    ),
    "service_oriented": (
        Shown(
            "How much does it save to stay bound to a service?",
            "services", "service_oriented", "keep=0,1,10", ("messages per operation", "latency p50"),
            {"weather": "python", "duration": "12"}, "bindings kept for {} s",
            says="Finding a service costs messages: an operation takes {messages per operation@0} messages "
            "if every call asks the registry, and {messages per operation} if callers keep their "
            "bindings for 10 s.",
        ),
        Shown(
            "An instance dies: how much do further instances help?",
            "services", "service_oriented", "instances=1,2,3", ("failed", "failed_calls"),
            {"weather": "python", "fault": "crash:datetime-0@1-4", "duration": "4"},
            says="With one instance {failed@0} operations fail, with two {failed@1}, and with three "
            "{failed@2}.",
        ),
    ),
}  # fmt: skip
