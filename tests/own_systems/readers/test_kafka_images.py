"""The local broker that replaces the images of Kafka."""

import json

import pytest

from polyarch.own_systems.description.model import Description, Service, has_only_consumers
from polyarch.own_systems.products.ports import client_ports
from polyarch.own_systems.readers.detect import read


@pytest.fixture
def described(tmp_path, monkeypatch):
    for name in "libs/kafka-raft-4.1.2.jar", "bin/java", "bin/kafka-topics.sh":
        (file := tmp_path / "kafka" / name).parent.mkdir(parents=True, exist_ok=True)
        file.touch(0o755)
    monkeypatch.setenv("KAFKA_HOME", str(tmp_path / "kafka"))

    def describe(**services):
        (tmp_path / "compose.yaml").write_text(json.dumps({"services": services}))
        return read(tmp_path / "compose.yaml", {"PATH": f"{tmp_path}/kafka/bin:/bin"})

    return describe


def settings_of(service):
    return dict(line.split("=", 1) for line in service.command[3].splitlines())


def test_confluents_image_keeps_its_listeners_and_loses_zookeeper_and_telemetry(described):
    environment = {
        "KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181",
        "KAFKA_ADVERTISED_LISTENERS": "INSIDE://kafka:29092,HOST://localhost:9093",
        "KAFKA_NUM_PARTITIONS": "3",
        "KAFKA_METRIC_REPORTERS": "io.confluent.telemetry.reporter.TelemetryReporter",
    }
    found = described(
        zookeeper={"image": "confluentinc/cp-zookeeper:7.6.1"},
        kafka={
            "image": "confluentinc/cp-kafka:7.6.1",
            "environment": environment,
            "depends_on": ["zookeeper"],
        },
    )
    (kafka,) = found.services
    settings = settings_of(kafka)
    assert (kafka.what, kafka.ports, kafka.needs) == ("Kafka", (29092, 9093), {})
    assert settings["advertised.listeners"] == environment["KAFKA_ADVERTISED_LISTENERS"]
    assert settings["num.partitions"] == "3"
    assert not settings.keys() & {"metric.reporters", "zookeeper.connect"}
    assert kafka.health.command[-1] == "29092"
    assert client_ports(kafka, (9092,), [9001, 29092]) == [29092]
    assert any("zookeeper is left out" in note.text for note in found.notes)


@pytest.mark.parametrize(("image", "prefix"), [("apache/kafka", "KAFKA_"), ("bitnami/kafka", "KAFKA_CFG_")])
def test_the_controllers_listener_is_replaced(described, image, prefix):
    environment = {
        f"{prefix}LISTENERS": "PLAINTEXT://kafka:9092,C://:9093",
        f"{prefix}CONTROLLER_LISTENER_NAMES": "C",
    }
    settings = settings_of(described(kafka={"image": image, "environment": environment}).services[0])
    assert settings["listeners"] == "PLAINTEXT://:9092,CONTROLLER://localhost:39093"
    assert settings["advertised.listeners"] == "PLAINTEXT://kafka:9092"


def test_a_service_that_creates_topics_gets_the_local_tool(described, tmp_path):
    command = ["sh", "-c", "kafka-topics --create --topic kafka-events --bootstrap-server kafka:9092"]
    (service,) = described(topics={"image": "confluentinc/cp-kafka", "command": command}).services
    assert not service.what
    assert service.command[2] == command[2].replace("kafka-topics", f"{tmp_path}/kafka/bin/kafka-topics.sh")


def test_what_one_plain_node_cannot_do_is_refused(described):
    node = {"image": "apache/kafka", "environment": {"KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:9093,2@b:9093"}}
    with pytest.raises(ValueError, match="a is one of several nodes"):
        described(a=node, b=node)
    with pytest.raises(ValueError, match="neither TLS nor SASL"):
        described(kafka={"image": "apache/kafka", "environment": {"KAFKA_LISTENERS": "SASL_SSL://:9092"}})
    with pytest.raises(ValueError, match="no local program can replace ZooKeeper"):
        described(zookeeper={"image": "zookeeper"})


def test_without_an_installation_one_line_says_what_to_install(described, tmp_path, monkeypatch):
    monkeypatch.setattr("polyarch.own_systems.products.catalogue.kafka._JARS", ("elsewhere",))
    with pytest.raises(ValueError, match="unpack Apache Kafka 4, and set KAFKA_HOME") as error:
        described(kafka={"image": "apache/kafka"})
    assert "\n" not in str(error.value)


def test_a_system_that_publishes_only_kafka_needs_no_front():
    services = (
        Service(name="kafka", command=(), folder="/", what="Kafka", published=(9092,)),
        Service(name="booker", command=(), folder="/"),
    )
    assert has_only_consumers(Description(name="", file="", root="/", services=services))
