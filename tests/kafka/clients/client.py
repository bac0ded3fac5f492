"""Sends a message with librdkafka, consumes it in a group, and commits.  Each line of its input then names
the end of a further transaction.  Its arguments are an address, a name and a protocol."""

import sys

import confluent_kafka

address, name, protocol = sys.argv[1:]
common = {"bootstrap.servers": address, "enable.metrics.push": False}
producer = confluent_kafka.Producer(common)
producer.produce(name, b"7")
producer.flush()
group = {
    "group.id": name,
    "group.protocol": protocol,
    "enable.auto.commit": False,
    "auto.offset.reset": "earliest",
}
consumer = confluent_kafka.Consumer(common | group)
consumer.subscribe([name])
message = consumer.poll(60)
consumer.commit(message, asynchronous=False)
print(message.offset(), flush=True)
for line in sys.stdin:
    producer = confluent_kafka.Producer(common | {"transactional.id": name})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(name, b"8")
    producer.flush()
    {"commit": producer.commit_transaction, "abort": producer.abort_transaction}[line.strip()]()
    print(flush=True)
