"""RabbitMQ: the program that replaces its image, and how its queues are read."""

from __future__ import annotations

import os
import socket
from collections.abc import Collection

from polyarch.own_systems.products.catalogue.rabbitmq.amqp import queue_lengths
from polyarch.own_systems.products.configuration import Account, Login
from polyarch.own_systems.products.greetings import HTTP, Greeting
from polyarch.own_systems.products.product import MOST_TABLES, PATIENCE, Contents, Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required

_UNWRAPPED = "/usr/lib/rabbitmq/bin"
"""Debian's commands on the PATH work only for the machine's own broker."""


def _on_local(container: Container) -> Program:
    program = required(_UNWRAPPED + os.pathsep + container.path, "rabbitmq-server", "install RabbitMQ")
    names = {
        "HOME": "/var/lib/rabbitmq",
        "RABBITMQ_ENABLED_PLUGINS_FILE": "/var/lib/rabbitmq/enabled_plugins",
        "RABBITMQ_LOG_BASE": "/var/lib/rabbitmq",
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
        programs=os.path.dirname(program),
    )


def _read(path: str, login: Login, names: Collection[str]) -> Contents:
    """Each name is a virtual host, a space and a queue; either may be empty."""
    found, pairs = Contents("message"), [name.partition(" ")[::2] for name in names]
    queues = sorted({queue for _, queue in pairs if queue})[:MOST_TABLES]
    for host in sorted({host for host, _ in pairs if host}) or ["/"]:
        with socket.socket(socket.AF_UNIX) as sock:
            sock.settimeout(PATIENCE)
            sock.connect(path)
            lengths = queue_lengths(sock, login.user, login.password or "guest", host, queues)
        found.sizes |= {f"{host} {queue}": length for queue, length in lengths.items() if length}
    found.queues = set(found.sizes)
    return found


PRODUCT = Product(
    "RabbitMQ",
    ("rabbitmq",),
    _on_local,
    programs=("rabbitmq-server",),
    port=5672,
    greeting=Greeting(HTTP, rb"\AAMQP\0\0\x09"),  # it names the protocol that it wants
    accounts=(Account("guest", "RABBITMQ_DEFAULT_USER", "RABBITMQ_DEFAULT_PASS"),),
    read=_read,
    has_queues=True,
)
