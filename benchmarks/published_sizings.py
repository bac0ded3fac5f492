"""Nine published sizings beside the answers of ``polyarch choose`` for their descriptions in ``sizings/``.

This is no validation: the keys of a description were chosen with these nine in view, most times are assumed,
and the figures to compare are model-labelled.  The first line of each description says what is assumed.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import polyarch as pa
from common import arguments, emit, environment


class Sizing(NamedTuple):
    source: str
    figure: str
    published: float
    ours: Callable[[Any], float]
    is_bound: bool = False
    """Whether the source says only that this much is too little, so that no ratio can be given."""


def machines(*kinds: str) -> Callable[[Any], float]:
    return lambda choice: sum(role.machines for role in choice.best.roles.values() if role.kind in kinds)


def functions_over_machines(choice: Any) -> float:
    return next(one.cost for one in choice.runners_up if one.architecture == "functions") / choice.best.cost


SIZINGS = {
    "aws": Sizing(
        "AWS Well-Architected, reliability pillar: a server and a database in each of two zones",
        "servers and databases", 4, machines("server", "database"),
    ),
    "gitlab": Sizing("GitLab, reference architecture, 10,000 users", "cores", 236, lambda c: c.best.cores),
    "lambda": Sizing("Trek10, AWS Lambda Pricing in Context, 2016", "cost", 0.31, lambda c: c.best.cost),
    "mastodon": Sizing(
        "docs.vmst.io on Sidekiq", "threads", 25, lambda c: 25 * machines("server", "consumer")(c), True
    ),
    "netflix": Sizing("Netflix, service-capacity-modeling", "databases", 48, machines("database", "replica")),
    "polyhaven": Sizing(
        "Poly Haven's blog: 4,000 at list prices; it pays under 400 with a flat-rate CDN",
        "cost at list prices", 4000, lambda c: c.best.cost,
    ),
    "primevideo": Sizing(
        "Prime Video, 2023: machines cost 90 % less", "functions / machines", 10, functions_over_machines
    ),
    "shopify": Sizing("How Shopify Scales Rails, 2013", "servers", 53, machines("server")),
    "stackoverflow": Sizing(
        "Nick Craver, The Architecture, 2016", "servers and databases", 15,
        machines("server", "database", "replica"),
    ),
}  # fmt: skip


def main() -> int:
    options = arguments(__doc__, runs=1).parse_args()
    rows, results = [], {}
    for name in ["lambda"] if options.quick else SIZINGS:
        sizing, file = SIZINGS[name], Path(__file__).with_name("sizings") / f"{name}.yaml"
        choice = pa.choose(file, workers=1)
        ours, inputs = sizing.ours(choice), file.read_text().splitlines()[0].removeprefix("# ")
        ratio = None if sizing.is_bound else ours / sizing.published
        results[name] = {"published": sizing.published, "ours": ours, "ratio": ratio, "inputs": inputs}
        print(f"{name}: {sizing.source}.\n  {inputs}\n  {' '.join(choice.answer[:2])}", file=sys.stderr)
        published = f"{'more than ' if sizing.is_bound else ''}{sizing.published:,g}"
        rows.append([name, sizing.figure, published, f"{ours:,.4g}", f"{ratio:.2f}" if ratio else "-"])
    near = sum(0.5 <= (one["ratio"] or 0) <= 2 for one in results.values())
    title = f"{near} of {len(rows)} are within a factor of two"
    columns = ["system", "figure", "published", "ours", "ratio"]
    emit(options, {"environment": environment(), "sizings": results}, title, columns, rows)
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
