"""MongoDB: the program that replaces its image, and how its contents are read."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from polyarch.own_systems.products.configuration import Account, Login
from polyarch.own_systems.products.product import MOST_TABLES, PATIENCE, Contents, Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required


def _on_local(container: Container) -> Program:
    if container.setting("MONGO_INITDB_ROOT_USERNAME"):
        container.notes.add(
            container.place, "MongoDB runs without access control: any user and password will do"
        )
    given = " ".join(container.words)  # mongod refuses an option that is repeated
    defaults = {"--dbpath": "--dbpath=/data/db", "--bind_ip": "--bind_ip_all"}
    fixed = [word for option, word in defaults.items() if option not in given]
    command = command_of(
        container, required(container.path, "mongod", "install MongoDB"), "mongod", fixed=fixed
    )
    return Program("MongoDB", command, (27017,), volumes=("/data/db",))


def _read(path: str, login: Login, names: Collection[str]) -> Contents:
    import pymongo

    user: dict[str, Any] = {"username": login[0], "password": login[1]} if login[0] else {}
    with pymongo.MongoClient[Any](
        [f"mongodb://{path.replace('/', '%2F')}"], directConnection=True, timeoutMS=1000 * PATIENCE, **user
    ) as server:
        found = Contents("document", folder="/data/db", primary=server.is_primary)
        for database in (
            one for one in server.list_database_names() if one not in ("admin", "config", "local")
        ):
            for name in sorted(server[database].list_collection_names())[:MOST_TABLES]:
                found.sizes[f"{database} {name}"] = server[database][name].count_documents({})
    return found


PRODUCT = Product(
    "MongoDB",
    ("mongo", "mongodb"),
    _on_local,
    programs=("mongod",),
    port=27017,
    accounts=(Account("", "MONGO_INITDB_ROOT_USERNAME", "MONGO_INITDB_ROOT_PASSWORD"),),
    read=_read,
    socket="mongodb.sock",
)
