"""Steps that are no HTTP requests: messages to Redis, RabbitMQ or Kafka, and unary calls of gRPC.

Each is written as a request whose method is its protocol, so that it is saved, masked and repeated like one.
``protocol`` is the interface, ``known`` chooses, and each other file is a protocol."""
