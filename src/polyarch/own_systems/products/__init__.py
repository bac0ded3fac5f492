"""Recognises well-known servers and side tools by the names of their images and programs."""

from __future__ import annotations

from collections.abc import Sequence

__all__ = ["is_side_tool", "product_of"]

_NAMES = {
    "PostgreSQL": "postgres postgresql postgis pgvector timescaledb timescaledb-ha",
    "Redis": "redis redis-server valkey valkey-server redismod redis-stack redis-stack-server keydb",
    "nginx": "nginx nginx-unprivileged",
    "MySQL": "mysql mysqld mariadb mariadbd mysql-server",
    "MongoDB": "mongo mongod mongodb",
    "NATS": "nats nats-server",
    "Caddy": "caddy",
    "Traefik": "traefik",
    "memcached": "memcached",
    "RabbitMQ": "rabbitmq rabbitmq-server",
    "Elasticsearch": "elasticsearch",
}
_PRODUCTS = {name: product for product, names in _NAMES.items() for name in names.split()}
_SIDE_TOOLS = {
    "adminer", "cadvisor", "dozzle", "flower", "grafana", "kafdrop", "kafka-ui", "kibana", "mongo-express",
    "node-exporter", "pgadmin4", "pgweb", "phpmyadmin", "portainer", "portainer-ce", "redis-commander",
    "redisinsight", "visualizer", "watchtower",
}  # fmt: skip


def _short(name: str) -> str:
    return name.partition("@")[0].rpartition("/")[2].partition(":")[0].lower()


def product_of(image: str, command: Sequence[str] = ()) -> str:
    """``Redis``, ``PostgreSQL``, …; empty for anything else, such as the user's own program."""
    return next((_PRODUCTS[name] for name in map(_short, (*command[:1], image)) if name in _PRODUCTS), "")


def is_side_tool(image: str) -> bool:
    """Whether an image is a dashboard or an admin page, which users' requests do not need."""
    return _short(image) in _SIDE_TOOLS
