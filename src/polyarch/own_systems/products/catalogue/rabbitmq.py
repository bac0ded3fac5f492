"""RabbitMQ: the program that replaces its image."""

from __future__ import annotations

from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required


def _on_local(container: Container) -> Program:
    program = required(container.path, "rabbitmq-server", "install RabbitMQ")
    names = {
        "RABBITMQ_MNESIA_BASE": "/var/lib/rabbitmq",
        "RABBITMQ_LOGS": "-",
        "RABBITMQ_NODENAME": "rabbit@localhost",
    }
    return Program(
        "RabbitMQ",
        command_of(container, program, "rabbitmq-server"),
        (5672,),
        names,
        volumes=("/var/lib/rabbitmq",),
    )


PRODUCT = Product("RabbitMQ", ("rabbitmq",), _on_local, programs=("rabbitmq-server",))
