"""MongoDB: the program that replaces its image, how its contents are read, and an adapter."""

from __future__ import annotations

import contextlib
import re
import struct
import sys
from collections.abc import Collection
from typing import Any
from urllib.parse import parse_qsl

from polyarch.core.errors import Refused
from polyarch.own_systems.products.adapter import Adapter, Layout
from polyarch.own_systems.products.configuration import Account, Login
from polyarch.own_systems.products.greetings import Greeting
from polyarch.own_systems.products.guarantees import Guarantees, settings_text
from polyarch.own_systems.products.product import MOST_TABLES, PATIENCE, Contents, Product
from polyarch.own_systems.products.programs import Container, Program, command_of, first_files, required

_ROOT = Account("", "MONGO_INITDB_ROOT_USERNAME", "MONGO_INITDB_ROOT_PASSWORD")
_ACCOUNTS = (_ROOT, Account("root", "MONGODB_ROOT_USER", "MONGODB_ROOT_PASSWORD"))
_CREATE_USER = """import os, pymongo, subprocess, sys, tempfile
program, data = sys.argv[1:]
if not os.path.exists(f"{data}/WiredTiger"):
    with tempfile.TemporaryDirectory() as folder:
        door = f"{folder}/first.sock"
        with subprocess.Popen([program, "--dbpath", data, "--bind_ip", door, "--nounixsocket"]) as server:
            try:
                user, password = (os.environ[f"MONGO_INITDB_ROOT_{n}"] for n in ("USERNAME", "PASSWORD"))
                admin = pymongo.MongoClient(f"mongodb://{door.replace('/', '%2F')}").admin
                admin.command("createUser", user, pwd=password, roles=["root"])
            finally:
                server.terminate()
"""
"""Creates the first user as the image does.  Even a server without access control rejects an unknown one."""
_OF_THE_SERVER = re.compile(r"config\.|(admin|local)\.(system\.|\$)|local\.(startup_log$|oplog\.|replset\.)")


def _on_local(container: Container) -> Program:
    program = required(container.path, "mongod", "install MongoDB")
    given = " ".join(container.words)  # mongod refuses an option that is repeated
    defaults = {"--dbpath": "--dbpath=/data/db", "--bind_ip": "--bind_ip_all"}
    defaults["unixsocket"] = "--nounixsocket"  # behind a fence, it may not create one in /tmp
    fixed = [word for option, word in defaults.items() if option not in given.lower()]
    command = command_of(container, program, "mongod", fixed=fixed)
    found = Program("MongoDB", command, (27017,), volumes=("/data/db",))
    if scripts := first_files(container, (".js", ".sh")):
        names = ", ".join(path.rpartition("/")[2] for path in scripts)
        container.notes.omit(container.place, f"MongoDB's initialisation scripts are not run: {names}")
    login = {name: container.setting(name) for name in (_ROOT.user, _ROOT.password)}
    if not all(login.values()) or command[0] != program:
        return found
    container.notes.add(container.place, "MongoDB has this user, but does not require a login")
    data = next(iter(re.findall(r"--dbpath[ =](\S+)", given)), "/data/db")
    return found._replace(
        environment=login, prepare=((sys.executable, "-P", "-c", _CREATE_USER, program, data),)
    )


def is_the_servers_own(namespace: str) -> bool:
    """Whether ``DATABASE.COLLECTION`` holds no application's data.  Some keep theirs in ``admin``."""
    return bool(_OF_THE_SERVER.match(namespace))


def collections_in(database: Any, **options: Any) -> list[str]:
    """The application's.  Not every user may list the server's own databases."""
    from pymongo.errors import OperationFailure

    try:
        names = database.list_collection_names(**options)
    except OperationFailure as error:
        if error.code in _DENIED and is_the_servers_own(f"{database.name}.system.users"):
            return []
        raise
    return [name for name in names if not is_the_servers_own(f"{database.name}.{name}")]


def _read(path: str, login: Login, names: Collection[str]) -> Contents:
    import pymongo

    user: dict[str, Any] = {"username": login[0], "password": login[1]} if all(login) else {}
    with pymongo.MongoClient[Any](
        [f"mongodb://{path.replace('/', '%2F')}"], directConnection=True, timeoutMS=1000 * PATIENCE, **user
    ) as server:
        found = Contents("document", folder="/data/db", primary=server.is_primary)
        for database in server.list_database_names():
            for name in sorted(collections_in(server[database]))[:MOST_TABLES]:
                found.sizes[f"{database} {name}"] = server[database][name].count_documents({})
    return found


# -- its adapter -------------------------------------------------------------------------------------------

_OPTIONS = ("w", "journal", "readConcernLevel", "readPreference")
_DENIED, _NO_SUCH_COMMAND = (13, 18), 59


def settings(layout: Layout) -> dict[str, Any]:
    """The ports, the logins, and the options in the URL with which the application connects."""
    queries = re.findall(r"mongodb://\S*?\?([\w=&.-]+)", layout.everything)
    given = {name.lower(): value for query in queries for name, value in parse_qsl(query)}
    return {
        "ports": {name: layout.port(name, 27017) for name in layout.members},
        "logins": [login for login in layout.logins(_ACCOUNTS) if all(login)],
        "options": {name: given[name.lower()] for name in _OPTIONS if name.lower() in given},
    }


class Client:
    """Unless the application's URL or the server's default says otherwise, it uses the safest options."""

    def __init__(
        self, member: str, ports: dict[str, int], logins: list[list[str]], options: dict[str, str]
    ) -> None:
        self.opened = contextlib.ExitStack()
        try:
            self.own, login = self._log_in(f"{member}:{ports[member]}", logins)
            hello = self.own.command("isMaster")
            if hello.get("isreplicaset"):
                raise Refused("the replica set has not been initiated")
            self.replicated = "setName" in hello
            self.options = {**self._defaults(), **options}
            if options.get("readPreference", "primary") != "primary":
                self.options["readConcernLevel"] = options.get("readConcernLevel", "local")
            if options.get("w", "majority") != "majority":
                self.options["journal"] = options.get("journal", "false")
        except BaseException:
            self.close()
            raise
        hosts = hello.get("hosts") or [f"{member}:{ports[member]}"]
        self.mongo = self._connect(hosts, replicaSet=hello.get("setName"), **login, **self.options)
        self.keys = self.mongo.polyarch.keys

    def _connect(self, hosts: str | list[str], **options: Any) -> Any:
        import pymongo

        quick = {"timeoutMS": 3000, "connectTimeoutMS": 2000, "heartbeatFrequencyMS": 1000}
        return self.opened.enter_context(
            pymongo.MongoClient[Any](hosts, retryWrites=False, connect=False, **{**quick, **options})
        )

    def _log_in(self, address: str, logins: list[list[str]]) -> tuple[Any, dict[str, str]]:
        from pymongo.errors import OperationFailure

        for login in [*({"username": user, "password": word} for user, word in logins), {}]:
            admin = self._connect(address, directConnection=True, **login).admin
            try:
                admin.command("getCmdLineOpts")
            except OperationFailure as error:
                if error.code not in _DENIED:
                    raise
                self.close()
            else:
                return admin, login
        raise Refused(f"{address} accepts none of the passwords in the system's files")

    def _defaults(self) -> dict[str, Any]:
        """A replica set applies its own write concern, as it does for the application."""
        return {"readConcernLevel": "linearizable"} if self.replicated else {"w": 1, "journal": "true"}

    def _default_concern(self, config: dict[str, Any]) -> dict[str, Any]:
        """The server names none if arbiters or its age make it w=1."""
        from pymongo.errors import OperationFailure

        concern = config.get("settings", {}).get("getLastErrorDefaults", {})
        try:
            concern = self.mongo.admin.command("getDefaultRWConcern").get("defaultWriteConcern", concern)
        except OperationFailure as error:
            if error.code != _NO_SUCH_COMMAND:
                raise
        return {"w": concern.get("w", 1)} | ({"journal": str(concern["j"]).lower()} if "j" in concern else {})

    def get(self, key: str) -> Any:
        return (self.keys.find_one({"_id": key}) or {}).get("value")

    def put(self, key: str, value: int) -> None:
        self.keys.update_one({"_id": key}, {"$set": {"value": value}}, upsert=True)

    def guarantees(self) -> Guarantees | None:
        if self.own.command("isMaster").get("arbiterOnly"):
            return None
        values, journals = dict(self.options), "writeConcernMajorityJournalDefault"
        durable, safe = values.get("journal") == "true", True
        if self.replicated:
            config = self.own.command("replSetGetConfig")["config"]
            values[journals] = str(config.get(journals, "unknown")).lower()
            if "w" not in values:
                values = {**self._default_concern(config), **values}
            durable = values["w"] == "majority" and values.get("journal", values[journals]) == "true"
            safe = (values["w"], values["readConcernLevel"]) == ("majority", "linearizable")
        found = Guarantees(
            settings_text(values, "w", "journal", journals), durable, settings_text(values, *_OPTIONS[2:])
        )
        if not safe:
            return found._replace(waived=["linearizable"], reason="These options allow stale reads.")
        weaker = "may read stale data" if self.replicated else "can lose writes in a crash"
        used = settings_text(values, *_OPTIONS)
        return found._replace(
            reads_early=not self.replicated,
            reason=f"The adapter used {used}; a client with the default options {weaker}.",
        )

    def leader(self) -> Any:
        return self.own.command("isMaster").get("primary")

    def close(self) -> None:
        self.opened.close()


_IS_MASTER = struct.pack("<5i11s3iB9siB", 58, 1, 0, 2004, 0, b"admin.$cmd", 0, 1, 19, 16, b"isMaster", 1, 0)
"""The handshake as an OP_QUERY, which every version accepts."""

PRODUCT = Product(
    "MongoDB",
    ("mongo", "mongodb"),
    _on_local,
    programs=("mongod",),
    port=27017,
    greeting=Greeting(_IS_MASTER, rb"\A(?!.*isdbgrid).*maxWireVersion"),  # a router says isdbgrid
    accounts=_ACCOUNTS,
    read=_read,
    adapters=(
        Adapter(
            "MongoDB",
            __name__,
            settings,
            "mongo(db)?(-community-server)?",
            "mongod",
            libraries=("pymongo",),
            elects="replSet|REPLICA_SET",
            least=3,
            monitor="arbiter",
            clients_decide=True,
            ports=(27017, 27018, 27019),
            conditional=("linearizable",),
        ),
    ),
    socket="mongodb.sock",
)
