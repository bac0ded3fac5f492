"""What the well-known images bring with them.  ``local`` cannot inspect an image, so it needs this table."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

_OLD_DATA = "/var/lib/postgresql/data"
_DATA_MOVED = 18  # the first version of PostgreSQL whose image has its volume one folder higher


class Defaults(NamedTuple):
    """The ``CMD``, ``VOLUME`` and ``ENV`` of an image, as far as findings and remedies depend on them."""

    command: tuple[str, ...] = ()
    volumes: tuple[str, ...] = ()
    environment: Mapping[str, str] = {}
    note: str = ""
    """What was assumed."""


_POSTGRESQL = ("postgres", "postgis/postgis", "pgvector/pgvector", "ankane/pgvector", "timescale/timescaledb")
_DEFAULTS = {
    "redis": Defaults(("redis-server",), ("/data",)),
    "valkey/valkey": Defaults(("valkey-server",)),
    "mysql": Defaults(("mysqld",), ("/var/lib/mysql",)),
    "mysql/mysql-server": Defaults(("mysqld",)),
    "mariadb": Defaults(("mariadbd",), ("/var/lib/mysql",)),
    "mongo": Defaults(("mongod",), ("/data/db", "/data/configdb")),
    "rabbitmq": Defaults(("rabbitmq-server",), ("/var/lib/rabbitmq",)),
}
_OF_THE_MAKERS = (
    "redis/redis-stack", "redis/redis-stack-server", "redislabs/redismod", "nginxinc/nginx-unprivileged",
    "quay.io/coreos/etcd", "gcr.io/etcd-development/etcd", "registry.k8s.io/etcd",
    "docker.elastic.co/elasticsearch/elasticsearch", "apache/kafka", "apache/kafka-native",
    "confluentinc/cp-kafka", "confluentinc/cp-server", "confluentinc/cp-zookeeper", "bitnami/kafka",
    "bitnami/zookeeper", "bitnamilegacy/kafka", "bitnamilegacy/zookeeper", "getmeili/meilisearch",
    "minio/minio", "quay.io/minio/minio", "opensearchproject/opensearch",
    "docker.elastic.co/elasticsearch/elasticsearch-oss",
)  # fmt: skip
"""Like the other official images, these keep their program's settings.  No remedy changes their commands."""


def defaults_of(
    image: str, mounted: Collection[str], words: Sequence[str], environment: Mapping[str, str]
) -> Defaults | None:
    """Those of a product's image; None if somebody else has packaged the product.  The other arguments are
    the service's.  ``ValueError`` if the image would refuse to start with them."""
    folder, slash, last = image.partition("@")[0].rpartition("/")
    name, _, tag = last.partition(":")
    repository = re.sub(
        r"^(.*/)?library/|^(index\.)?docker\.io/|^mirror\.gcr\.io/", "", folder + slash + name
    )
    number = re.search(r"pg(\d+)", tag) or re.match(r"(\d+)", tag)
    version = int(number[1]) if number else None
    if repository in _POSTGRESQL:
        version = 15 if repository == "ankane/pgvector" else version  # it is no longer published
        return _postgresql(image, version, mounted, words, environment)
    if repository == "mariadb" and version is not None and version < 11:
        repository = "mysql"
    is_plain = "/" not in repository or repository in _OF_THE_MAKERS
    return _DEFAULTS.get(repository, Defaults() if is_plain else None)


def _postgresql(
    image: str,
    version: int | None,
    mounted: Collection[str],
    words: Sequence[str],
    environment: Mapping[str, str],
) -> Defaults:
    earlier = Defaults(("postgres",), (_OLD_DATA,))
    if version is None and any(_OLD_DATA in text for text in (*mounted, *words, *environment.values())):
        return earlier._replace(
            note=f"{image} is taken for a version before {_DATA_MOVED}, because later ones do not keep their "
            f"data in {_OLD_DATA}: name the version"
        )
    if version is not None and version < _DATA_MOVED:
        return earlier
    data = f"/var/lib/postgresql/{version or _DATA_MOVED}/docker"
    if _OLD_DATA in mounted and environment.get("PGDATA", data) == data:
        raise ValueError(f"{image} refuses to start with a mount at {_OLD_DATA}: mount /var/lib/postgresql")
    return Defaults(("postgres",), ("/var/lib/postgresql",), {"PGDATA": data})
