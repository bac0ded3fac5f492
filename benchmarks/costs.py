"""The processor time per operation of the six shops, live and simulated.

It first measures the costs as ``polyarch calibrate`` does, which uses three of the shops.  The exit code is 1
if a simulation with them differs from the live run by more than a factor of 2.  The last column has the
default costs, which come from another run, and perhaps from another machine.

``docs/scale/predictions.md`` explains these costs.
"""

from __future__ import annotations

import msgspec

from common import arguments, emit, environment
from polyarch.choosing.studies.work_costs import Probe, live_times, measure_costs, simulated_times
from polyarch.runtimes.sim.costs import default_costs

SHOPS = "client_server", "three_tier", "replicated", "microservices", "highly_available", "functions"
FACTOR = 2


def main() -> int:
    options = arguments(__doc__, runs=1).parse_args()
    costs = default_costs() if options.quick else measure_costs().work
    assert costs is not None
    rows, results, ratios = [], [], []
    for seed in range(1, options.runs + 1):
        for name in SHOPS[:1] if options.quick else SHOPS:
            probe = Probe(name, "shop")
            loads, live = live_times(probe, seed)
            fitted, usual = (simulated_times(probe, loads, one, seed) for one in (costs, default_costs()))
            results.append(
                {"shop": name, "rate": loads[0].rate, "live": live, "sim": fitted, "default": usual}
            )
            real, own, default = (1e6 * sum(times.values()) for times in (live, fitted, usual))
            ratios.append(real / own)
            figures = (f"{value:,.0f}" for value in (loads[0].rate, real, own))
            rows.append([name, *figures, f"{real / own:.2f}", f"{real / default:.2f}"])
    record = {"environment": environment(), "costs": msgspec.to_builtins(costs), "shops": results}
    columns = ["shop", "operations/s", "live µs", "simulated µs", "live / simulated", "with the defaults"]
    emit(options, record, "Processor time per operation", columns, rows)
    return int(not options.quick and any(not 1 / FACTOR <= ratio <= FACTOR for ratio in ratios))


if __name__ == "__main__":
    raise SystemExit(main())
