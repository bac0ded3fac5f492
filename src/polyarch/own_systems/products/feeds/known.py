"""The feed of each product that has one."""

from __future__ import annotations

from polyarch.own_systems.instruments.feeds.feed import Feed
from polyarch.own_systems.products.catalogue.elasticsearch import Elasticsearch
from polyarch.own_systems.products.catalogue.kafka.feed import Kafka
from polyarch.own_systems.products.catalogue.meilisearch import Meilisearch
from polyarch.own_systems.products.catalogue.minio import Minio
from polyarch.own_systems.products.catalogue.mongodb.feed import MongoDb
from polyarch.own_systems.products.catalogue.mysql.feed import MySql
from polyarch.own_systems.products.catalogue.postgresql.feed import PostgreSql
from polyarch.own_systems.products.catalogue.redis.feed import Redis
from polyarch.own_systems.products.feeds.documents import feed_of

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
