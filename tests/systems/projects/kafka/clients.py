"""Sends a message through librdkafka's mock cluster.  It prints the broker's port, and reads the port of a
proxy, which the broker then announces."""

import ctypes
import sys
from pathlib import Path

import confluent_kafka

libraries = Path(confluent_kafka.__file__).parents[1] / "confluent_kafka.libs"
mock = ctypes.CDLL(str(next(libraries.glob("librdkafka*"))))
mock.rd_kafka_new.restype = mock.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
mock.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
owner = ctypes.c_void_p(mock.rd_kafka_new(0, None, ctypes.create_string_buffer(512), 512))
cluster = ctypes.c_void_p(mock.rd_kafka_mock_cluster_new(owner, 1))
mock.rd_kafka_mock_topic_create(cluster, b"orders", 3, 1)
print(mock.rd_kafka_mock_cluster_bootstraps(cluster).decode().rpartition(":")[2], flush=True)
mock.rd_kafka_mock_broker_set_host_port(cluster, 1, b"127.0.0.1", port := int(input()))

common = {"bootstrap.servers": f"127.0.0.1:{port}", "enable.metrics.push": False}
producer = confluent_kafka.Producer(common)
producer.produce("orders", b"7", partition=2)
producer.flush()
group = {"group.id": "shipping", "group.protocol": sys.argv[1]}
consumer = confluent_kafka.Consumer(
    common | group | {"enable.auto.commit": False, "auto.offset.reset": "earliest"}
)
consumer.subscribe(["orders"])
consumer.commit(consumer.poll(30), asynchronous=False)
sys.stdin.read()
