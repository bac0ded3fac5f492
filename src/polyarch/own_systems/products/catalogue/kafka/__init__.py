"""Kafka: the broker that replaces its images, and how its topics are read."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Collection, Mapping
from pathlib import Path

from polyarch.own_systems.products.catalogue.kafka.broker import Broker
from polyarch.own_systems.products.configuration import Login
from polyarch.own_systems.products.product import Contents, Product
from polyarch.own_systems.products.programs import Container, NotInstalled, Program, installed, required

_DATA = "/var/lib/kafka/data"
_CONTROLLER = 39093
"""Its port.  The images' 9093 is often a listener for clients where ZooKeeper is used."""
_JARS = ("libs", "share/java/kafka")
"""Where Apache's and Confluent's downloads have them."""
_JAVA = ("-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData")
"""A broker for a few users needs little memory, and should start quickly."""
_START = """
[ -e data/meta.properties ] || { printf %s "$0" > server.properties &&
    "$@" kafka.tools.StorageTool format --cluster-id cG9seWFyY2gtY2x1c3Rlcg --config server.properties; } &&
exec "$@" kafka.Kafka server.properties
"""
_STARTS_THE_BROKER = re.compile(r"kafka-server-start|/docker/run\b|/run\.sh\b|start-kafka")
_TOOL = re.compile(r"(?<![\w.-])(?:/[\w/]+/bin/)?(kafka-[a-z-]+)(?:\.sh)?(?=\s|$)")
_KEPT = re.compile(
    r"num\.partitions|auto\.create\.topics\.enable|delete\.topic\.enable|message\.max\.bytes|compression\.type"
    r"|log\.(retention|cleanup|cleaner|message\.timestamp|flush)\..*|transaction\.max\.timeout\.ms"
    r"|group\.(min|max)\.session\.timeout\.ms|inter\.broker\.listener\.name"
)
"""The user's settings that a client can notice.  The others concern the image, the cluster, or reporters of
metrics, such as Confluent's telemetry."""
_SINGLE_NODE = {
    "node.id": "1",
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": f"1@localhost:{_CONTROLLER}",
    "log.dirs": "data",
    "offsets.topic.replication.factor": "1",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "transaction.state.log.num.partitions": "1",
    "log.cleaner.dedupe.buffer.size": "8000000",  # the default takes 128 MB of the heap
    "group.initial.rebalance.delay.ms": "0",
    # Under the newer group protocol, the broker chooses the timeout.  Six seconds is the older one's least.
    "group.consumer.session.timeout.ms": "6000",
    "group.consumer.min.session.timeout.ms": "6000",
    "group.consumer.heartbeat.interval.ms": "500",
    "group.consumer.min.heartbeat.interval.ms": "500",
}


def _installation(path: str) -> tuple[Path, Path]:
    """Its folder, and that of its jars."""
    script = installed(path, "kafka-server-start.sh", "kafka-server-start")
    homes = [
        os.environ.get("KAFKA_HOME", ""),
        script and str(Path(script).resolve().parents[1]),
        "/opt/kafka",
    ]
    for home in (Path(home).absolute() for home in homes if home):
        for jars in (home / folder for folder in _JARS):
            if any(jars.glob("kafka-raft-*.jar")):
                return home, jars
    raise NotInstalled(
        "Kafka is not on this machine: unpack Apache Kafka 4, and set KAFKA_HOME to its folder"
    )


def _given(environment: Mapping[str, str]) -> dict[str, str]:
    """The settings in an image's variables.  Bitnami's have a longer prefix."""
    names = {name: re.fullmatch(r"KAFKA_(?:CFG_)?(\w+)", name) for name in sorted(environment, key=len)}
    return {found[1].lower().replace("_", "."): environment[name] for name, found in names.items() if found}


def _listeners(text: str, controllers: Collection[str]) -> dict[str, tuple[str, int]]:
    found = re.findall(r"(\w+)://([^,\s]*):(\d+)", text)
    return {name: (host, int(port)) for name, host, port in found if name not in controllers}


def _configuration(container: Container) -> tuple[dict[str, str], list[int]]:
    """The broker's settings, and its ports for clients.  Every name and port that it advertises leads through
    the wires, so they stay as they are."""
    given = _given(container.environment)
    controllers = given.get("controller.listener.names", "CONTROLLER").split(",")
    advertised = _listeners(given.get("advertised.listeners", ""), controllers)
    bound = _listeners(given.get("listeners", ""), controllers) or advertised or {"PLAINTEXT": ("", 9092)}
    protocols = dict(re.findall(r"(\w+):(\w+)", given.get("listener.security.protocol.map", "")))
    if secured := [name for name in bound if re.search("SSL|SASL", protocols.get(name, name))]:
        raise NotInstalled(f"the local Kafka has neither TLS nor SASL, which the listener {secured[0]} needs")
    if any(path.endswith(("server.properties", "/config")) for path in container.mounts):
        container.notes.omit(container.place, "Kafka takes its settings from its variables, not from files")
    named = {name: advertised.get(name, place) for name, place in bound.items()}
    settings = {"inter.broker.listener.name": next(iter(bound))}
    settings |= {name: value for name, value in given.items() if _KEPT.fullmatch(name)} | _SINGLE_NODE
    settings["listeners"] = ",".join(
        [*(f"{name}://:{port}" for name, (_, port) in bound.items()), f"CONTROLLER://localhost:{_CONTROLLER}"]
    )
    settings["advertised.listeners"] = ",".join(
        f"{name}://{host.replace('0.0.0.0', '')}:{port}" for name, (host, port) in named.items()
    )
    settings["listener.security.protocol.map"] = ",".join(f"{n}:PLAINTEXT" for n in (*bound, "CONTROLLER"))
    return settings, [port for _, port in bound.values()]


def _tools(container: Container, home: Path) -> Program:
    """A service that uses the image for its tools, such as one that creates topics."""

    def local(found: re.Match[str]) -> str:
        paths = (home / "bin" / f"{found[1]}{end}" for end in (".sh", ""))
        return next((str(path) for path in paths if path.is_file()), found[0])

    return Program("", tuple(_TOOL.sub(local, word) for word in container.words), ())


def _on_local(container: Container) -> Program:
    home, jars = _installation(container.path)
    if container.words and not _STARTS_THE_BROKER.search(" ".join(container.words)):
        return _tools(container, home)
    java = required(container.path, "java", "install Java 17 or newer, which Kafka needs")
    settings, ports = _configuration(container)
    version = next(jars.glob("kafka-raft-*.jar")).stem.removeprefix("kafka-raft-")
    container.notes.add(
        container.place, f"{container.image}: Kafka {version} runs instead, as one KRaft node"
    )
    if container.words:
        container.notes.omit(container.place, "Kafka starts without its command")
    text = "".join(f"{name}={value}\n" for name, value in settings.items())
    command = "/bin/sh", "-c", _START, text, java, *_JAVA, "-cp", f"{jars}/*"
    return Program("Kafka", command, tuple(ports), volumes=(_DATA,), folder=_DATA)


def _read(path: str, login: Login, names: Collection[str]) -> Contents:
    """A topic's size is all that it has ever got, and a queue is what a group has not committed of it."""
    found = Contents("message")
    with contextlib.closing(Broker(path)) as broker:
        ends = broker.ends(partitions := broker.partitions())
        for (topic, _), end in ends.items():
            if end:
                found.sizes[f" {topic}"] = found.sizes.get(f" {topic}", 0) + end
        for name, group in broker.groups(partitions).items():
            for (topic, _), _ in broker.waiting(group, ends) if group.commits else ():
                queue = f"{name} {topic}"
                found.sizes[queue] = found.sizes.get(queue, 0) + 1
                found.queues.add(queue)
                found.expires[queue] = 0.0  # it shrinks without any loss
    return found


PRODUCT = Product(
    "Kafka",
    ("kafka", "kafka-native", "cp-kafka", "cp-server"),
    _on_local,
    programs=("kafka-server-start.sh", "kafka-server-start"),
    port=9092,
    read=_read,
    has_queues=True,
)
