"""Three queueing networks, as described applications and in Ciw: the same results, and the speeds.

The exit code is 1 if a mean latency or a utilisation differs by more than 5 %.  Polyarch also simulates the
messages between the stations, and keeps a history; Ciw simulates only the queues.

These are the results of three runs of 20,000 requests, on a busy virtual machine with two cores:

    network                      mean (ms)  in Ciw  largest difference  speed relative to Ciw
    M/M/4                        13.62      13.47   1.1 %               0.33
    Jackson, with feedback       31.08      31.22   0.4 %               0.51
    two classes, three stations  25.77      25.19   2.3 %               0.35
"""

from __future__ import annotations

import statistics
import tempfile
import time
from pathlib import Path
from typing import Any, NamedTuple

import ciw

import polyarch as pa
from common import arguments, emit, environment, paired_ratio, shown

TOLERANCE = 0.05


class Network(NamedTuple):
    """``kinds``: the rate of each class, and its visits as (role, mean seconds, distribution)."""

    architecture: str
    cores: int
    kinds: dict[str, tuple[float, list[tuple[str, float, str]]]]

    @property
    def rate(self) -> float:
        return sum(rate for rate, _ in self.kinds.values())

    @property
    def roles(self) -> list[str]:
        return list(dict.fromkeys(visit[0] for _, visits in self.kinds.values() for visit in visits))


WEB = ("server", 0.005, "exponential")
NETWORKS = {
    "M/M/4": Network("one_server", 4, {"get": (280, [("server", 0.01, "exponential")])}),
    "Jackson, with feedback": Network(
        "tiers", 2, {"get": (120, [WEB, ("database", 0.01, "exponential"), WEB])}
    ),
    "two classes, three stations": Network(
        "services",
        1,
        {
            "get": (80, [("a-service", 0.004, "constant"), ("database", 0.005, "exponential")]),
            "find": (20, [("a-service", 0.01, "uniform"), ("b-service", 0.025, "exponential")]),
        },
    ),
}


def in_polyarch(network: Network, seconds: float, seed: int) -> list[float]:
    """The mean latency in ms, then the utilisation of each role."""
    lines = [
        "application: network", f"rate: {network.rate}", f"machine: {{cores: {network.cores}}}",
        "overheads: {request: 0, call: 0}", "requests:",
    ]  # fmt: skip
    for kind, (rate, visits) in network.kinds.items():
        steps = ", ".join(f"{role} {mean}s {distribution}" for role, mean, distribution in visits)
        steps = steps.replace("database", "read items").replace("-service", "")
        lines.append(f"  {kind}: {{share: {rate}, steps: [{steps}]}}")
    # Ciw's stations serve in the order of arrival.  The database shares its cores, with the same mean.
    modules = (role.removesuffix("-service") for role in network.roles if role != "database")
    lines += ["modules:", *(f"  {module}: {{event_loop: true}}" for module in modules)]
    with tempfile.TemporaryDirectory() as folder:
        (file := Path(folder, "network.yaml")).write_text("\n".join(lines))
        run: Any = pa.run(network.architecture, file, duration=seconds, seed=seed, latency="0ms")
    return [run.latency_ms.mean, *(run.utilisation[role]["cores"] for role in network.roles)]


def in_ciw(network: Network, seconds: float, seed: int) -> list[float]:
    """The same figures."""
    distributions = {
        "exponential": lambda mean: ciw.dists.Exponential(1 / mean),
        "constant": ciw.dists.Deterministic,
        "uniform": lambda mean: ciw.dists.Uniform(0, 2 * mean),
    }
    roles, arrivals, services, routes = network.roles, {}, {}, {}
    for kind, (rate, visits) in network.kinds.items():
        times = {role: distributions[name](mean) for role, mean, name in visits}
        arrivals[kind] = [ciw.dists.Exponential(rate) if role == visits[0][0] else None for role in roles]
        services[kind] = [times.get(role, ciw.dists.Deterministic(0)) for role in roles]
        onward = [roles.index(role) + 1 for role, _, _ in visits[1:]]
        routes[kind] = ciw.routing.ProcessBased(lambda *_, onward=onward: list(onward))
    ciw.seed(seed)
    simulation = ciw.Simulation(
        ciw.create_network(
            arrival_distributions=arrivals,
            service_distributions=services,
            routing=routes,
            number_of_servers=[network.cores] * len(roles),
        )
    )
    simulation.simulate_until_max_time(seconds)
    done = (one.data_records for one in simulation.nodes[-1].all_individuals)
    mean = statistics.fmean(records[-1].exit_date - records[0].arrival_date for records in done)
    return [1e3 * mean, *(node.server_utilisation for node in simulation.transitive_nodes)]


def main() -> int:
    options = arguments(__doc__, runs=3).parse_args()
    requests, rows, results = 1000 if options.quick else 20_000, [], {}
    for name, network in NETWORKS.items():
        figures: list[list[list[float]]] = [[], []]
        speeds: list[list[float]] = [[], []]
        in_polyarch(network, 0.1, 0)  # imports
        for seed in range(options.runs):
            for at, simulate in enumerate((in_polyarch, in_ciw)):
                began = time.process_time()
                figures[at].append(simulate(network, requests / network.rate, seed))
                speeds[at].append(requests / (time.process_time() - began))
        ours, theirs = ([statistics.fmean(values) for values in zip(*runs)] for runs in figures)
        worst, ratio = max(abs(a / b - 1) for a, b in zip(ours, theirs)), paired_ratio(*speeds)
        results[name] = {"polyarch": ours, "ciw": theirs, "difference": worst, "speed": ratio.to_dict()}
        rates = " / ".join(f"{statistics.median(some):,.0f}" for some in speeds)
        rows.append([name, f"{ours[0]:.2f} / {theirs[0]:.2f}", f"{worst:.1%}", rates, shown(ratio, 2)])
    columns = ["network", "mean ms", "largest difference", "requests per core second", "times Ciw's speed"]
    emit(options, {"environment": environment("ciw"), "networks": results}, "Polyarch / Ciw", columns, rows)
    return int(not options.quick and any(one["difference"] > TOLERANCE for one in results.values()))


if __name__ == "__main__":
    raise SystemExit(main())
