"""The feed of each product that has one."""

from __future__ import annotations

from polyarch.own_systems.feeds.documents import feed_of
from polyarch.own_systems.feeds.feed import Feed
from polyarch.own_systems.feeds.kafka import Kafka
from polyarch.own_systems.feeds.mongodb import MongoDb
from polyarch.own_systems.feeds.mysql import MySql
from polyarch.own_systems.feeds.postgresql import PostgreSql
from polyarch.own_systems.feeds.redis import Redis
from polyarch.own_systems.products.catalogue.elasticsearch import Elasticsearch
from polyarch.own_systems.products.catalogue.meilisearch import Meilisearch
from polyarch.own_systems.products.catalogue.minio import Minio

FEEDS: dict[str, type[Feed]] = {
    "PostgreSQL": PostgreSql,
    "MySQL": MySql,
    "MongoDB": MongoDb,
    "Redis": Redis,
    "Kafka": Kafka,
    "Elasticsearch": feed_of(Elasticsearch),
    "Meilisearch": feed_of(Meilisearch),
    "MinIO": feed_of(Minio),
}
