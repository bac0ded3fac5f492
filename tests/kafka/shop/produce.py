"""A test that hands an event straight to Kafka, and reads it back in a group of its own."""

import os

import confluent_kafka

common = {"bootstrap.servers": f"127.0.0.1:{os.environ['POLYARCH_PORT_KAFKA']}", "enable.metrics.push": False}
producer = confluent_kafka.Producer(common)
producer.produce("orders", b"placed spring-sale", key=b"spring-sale")
assert producer.flush(30) == 0
consumer = confluent_kafka.Consumer(common | {"group.id": "tests", "auto.offset.reset": "earliest"})
consumer.subscribe(["orders"])
assert consumer.poll(30).value() == b"placed spring-sale"
consumer.close()
