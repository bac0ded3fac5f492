"""What each part of a layout is, which managed service provides it, and in which order to add the parts.

The order protects the data first, changes the code before it adds machines, and leaves to the end what only
adds capacity."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from polyarch.experiment.results.choice import Choice, Sized
from polyarch.report.document import Grid, Row

_STYLES = {
    "one_server": "one machine for everything",
    "tiers": "an application server and a database server",
    "replicated": "stateless servers behind load balancers",
    "services": "a separate service for each module",
    "functions": "serverless functions behind an API gateway",
}


class Change(NamedTuple):
    """One step towards a layout."""

    part: str
    what: str
    service: str = ""
    """The managed service of AWS, whose prices are the defaults."""


def _changes(choice: Choice, best: Sized) -> Iterator[Change]:
    kinds, has = {role.kind for role in best.roles.values()}, best.features.__contains__
    for obstacle in choice.obstacles:
        yield Change("code", f"Remove this obstacle: {obstacle}.")
    if "database" in kinds:
        yield Change("database", "Give the database its own machine, with backups.", "RDS")
    if "monitor" in kinds:
        what = (
            "Add a synchronous standby, and a failover monitor such as Patroni with etcd. The monitor gets "
            "no requests: it watches the primary, and promotes the standby. A managed database includes it."
        )
        yield Change("standby and monitor", what, "RDS Multi-AZ")
    if has("an object store"):
        yield Change("object store", "Move the files to an object store.", "S3")
    if has("an outbox"):
        yield Change("outbox", "Record background jobs in a table, in the request's transaction.")
    if has("a queue"):
        yield Change("queue", "Hand background jobs to a queue, whose consumers run them.", "SQS")
    if has("a connection pooler"):
        yield Change("pooler", "Put a connection pooler in front of the database.", "RDS Proxy")
    if best.architecture == "functions":
        yield Change("functions", "Deploy the code as functions behind a gateway.", "Lambda")
    if "switch" in kinds:
        yield Change("load balancer", "Put a load balancer in front of the one server.", "ALB")
        what = "Move sessions and files off that server, and then add the others."
        yield Change("servers", what, "EC2")
    if best.follows_the_load:
        yield Change("autoscaler", "Let an autoscaler add and remove servers.", "EC2 Auto Scaling")
    if best.architecture == "services":
        yield Change("services", "Split off one module at a time as a service.", "EC2")
    if has("edge servers"):
        yield Change("CDN", "Let a CDN keep the responses that may be stale.", "CloudFront")
    if has("a cache"):
        yield Change("cache", "Cache the reads that may be stale.", "ElastiCache")
    if has("read replicas"):
        yield Change("read replicas", "Send the reads that may be stale to replicas.", "RDS")
    for region in best.regions[1:]:
        yield Change(region, f"Add the machines in {region}, and route its users there.", "Route 53")
    if has("shards"):
        yield Change("shards", "Partition the data by its key. This is the hardest change to undo.")


def order_sentence(choice: Choice, best: Sized) -> Iterator[str]:
    """Nothing if there is only one change."""
    changes = _changes(choice, best)
    parts = dict.fromkeys(f"{part} ({service})" if service else part for part, _, service in changes)
    if len(parts) > 1:
        yield f"Build in this order: {', '.join(parts)}."


def changes_table(choice: Choice, best: Sized) -> Grid:
    """The changes that lead from one server to the layout."""
    rows: list[Row] = [
        [f"{number}.", change.what, change.service] for number, change in enumerate(_changes(choice, best), 1)
    ]
    title = f"From one server to {_STYLES[best.architecture]}"
    note = "Other clouds have similar services. The price is that of machines that you run yourself."
    return Grid(title, ["", "the changes, in order", "managed, on AWS"], rows, words=True, note=note)
