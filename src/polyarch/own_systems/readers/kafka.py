"""Fits the services around Kafka to the single KRaft node that runs on ``local``."""

from __future__ import annotations

import re
import sys

from msgspec.structs import replace

from polyarch.own_systems.description.model import Description, Health, Note, Service

_CONNECTS = "import socket, sys; socket.create_connection(('localhost', int(sys.argv[1])))"
_CLUSTER = re.compile(r"KAFKA_(CFG_)?(ZOOKEEPER_CONNECT|CONTROLLER_QUORUM_(VOTERS|BOOTSTRAP_SERVERS))")


def with_one_broker(description: Description) -> Description:
    """The description without ZooKeeper.  ``ValueError`` if it needs more than one node can do."""
    brokers = [service for service in description.services if service.what == "Kafka"]
    keepers = {service.name: service for service in description.services if service.what == "ZooKeeper"}
    if not brokers and not keepers:
        return description
    if not brokers:
        keeper = next(iter(keepers.values()))
        raise ValueError(f"{keeper.place('image')}: no local program can replace ZooKeeper: use --on docker")
    clusters = [_cluster_of(broker) for broker in brokers]
    for broker, cluster in zip(brokers, clusters):
        if broker.replicas > 1 or (cluster and clusters.count(cluster) > 1):
            raise ValueError(
                f"{broker.place()}: {broker.name} is one of several nodes, and the local Kafka has only one: "
                "use --on docker"
            )
    services = (
        replace(
            service,
            needs={name: goal for name, goal in service.needs.items() if name not in keepers},
            health=_health(service) if service in brokers else service.health,
        )
        for service in description.services
        if service.name not in keepers
    )
    notes = (Note(0, f"{name} is left out: the local Kafka needs no ZooKeeper") for name in keepers)
    return replace(description, services=tuple(services), notes=(*description.notes, *notes))


def _cluster_of(broker: Service) -> list[str]:
    """What all nodes of a cluster are told alike.  An address on localhost joins nothing."""
    told = (value for name, value in broker.environment.items() if _CLUSTER.fullmatch(name))
    return sorted(value for value in told if not re.search(r"localhost|127\.0\.0\.1", value))


def _health(broker: Service) -> Health:
    """The controller listens seconds before the broker does.  The images' own checks each start a JVM."""
    port = re.findall(r"(?m)^listeners=\w+://:(\d+)", "\n".join(broker.command))[0]
    return Health(command=(sys.executable, "-ISc", _CONNECTS, port), interval=0.2)
