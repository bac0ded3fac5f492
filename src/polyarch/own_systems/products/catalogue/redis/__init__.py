"""Redis and Valkey: alone, with replicas, with Sentinel, or as a cluster.

As Sentinel's guidelines for clients prescribe, a client asks the nearest sentinel for the primary, checks its
role, and stays with it until something goes wrong.  In a cluster, it follows redirections and remembers them.

On ``local`` every connection comes from 127.0.0.1.  Replicas, sentinels and cluster nodes learn each other's
addresses from their connections, unless they announce them.  So for ``check`` a script takes the place of
each program, and announces the service's address.
"""

from __future__ import annotations

import binascii
import contextlib
import itertools
import os
import re
import shlex
import shutil
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from polyarch.core.errors import Refused
from polyarch.own_systems.description.model import Description, Service, Volume
from polyarch.own_systems.products.adapter import Adapter, Layout, NeedsOwnAdapter, Unfit
from polyarch.own_systems.products.configuration import Account, Login, configuration_of
from polyarch.own_systems.products.greetings import PING, Greeting
from polyarch.own_systems.products.guarantees import Guarantees, settings_text
from polyarch.own_systems.products.product import PATIENCE, Contents, Product, Remedy
from polyarch.own_systems.products.programs import (
    Container,
    NotInstalled,
    Program,
    command_of,
    installed,
    port_in,
)

_ACCOUNTS = (
    Account(password="REDIS_PASSWORD"),
    Account(password="VALKEY_PASSWORD"),
    Account(directive=r"(?:requirepass|auth-pass \S+)[ \t=]+|user default [^>\n]*>"),
)


def _without_retries() -> dict[str, Any]:
    """Options for the library.  A write that it sent again could take effect twice."""
    from redis.backoff import NoBackoff
    from redis.retry import Retry

    return {"protocol": 2, "retry": Retry(NoBackoff(), 0)}


# -- in place of its image ---------------------------------------------------------------------------------


def _on_local(container: Container) -> Program:
    names = ["redis-server", "valkey-server"]
    program = installed(container.path, *(reversed(names) if "valkey" in container.image else names))
    if not program:
        raise NotInstalled("redis-server is not on this machine: install Redis or Valkey")
    if container.image.rpartition("/")[2].startswith(("redis-stack", "redismod")):
        container.notes.omit(container.place, f"{container.image}: it runs without the modules of this image")
    password = container.environment.get("REDIS_PASSWORD", "") if "bitnami" in container.image else ""
    fixed = ["--protected-mode", "no", "--dir", "/data", *(["--requirepass", password] if password else [])]
    command = command_of(container, program, "redis-server", "valkey-server", "redis-stack-server")
    if command[0] == program:
        # A configuration file must come first; the user's arguments must come last, to take precedence.
        count = 2 if len(command) > 1 and not command[1].startswith("-") else 1
        command = (*command[:count], *fixed, *command[count:])
    return Program("Redis", command, (port_in(command, 6379),), volumes=("/data",), folder="/data")


_MOUNT = "/polyarch-bin"
_PROGRAMS = ("redis-server", "valkey-server", "redis-sentinel", "valkey-sentinel")
_CALL = re.compile(rf"(?<![\w./-])/[\w./-]*/({'|'.join(_PROGRAMS)})(?=\s|$)")
_SCRIPT = """#!/bin/sh
while read -r address name && test "$name" != {alias}; do :; done < /etc/hosts
{fixed}
case "$0 $* " in
    *-sentinel\\ *) exec {server} "$@" --sentinel {sentinel} ;;
    *) exec {server} "$@" {options} ;;
esac
"""


def announcing(description: Description, folder: Path) -> Description:
    """The system with scripts in ``folder`` in place of the programs of Redis and Valkey."""
    texts = {service.name: configuration_of(service) for service in description.services}
    fixed = [address for service in description.services for address in service.addresses]
    by_address = any(address in text for address in fixed for text in texts.values())
    services = [
        _announcing(service, texts[service.name], by_address, folder / f"announcing{at}")
        if service.what == "Redis" or any(program in texts[service.name] for program in _PROGRAMS)
        else service
        for at, service in enumerate(description.services)
    ]
    return replace(description, services=tuple(services))


def _announcing(service: Service, own: str, by_address: bool, folder: Path) -> Service:
    """``own``: its configuration, whose announcements are kept.  ``by_address``: whether the services use
    fixed addresses and not names; a member that is known under two addresses would count twice."""
    path, alias = service.environment.get("PATH", os.defpath), f"polyarch-{folder.name}"
    called = [found[0] for word in service.command for found in _CALL.finditer(word) if "-server" in found[1]]
    fixed = service.addresses[0] if service.addresses and by_address else ""
    options = [
        f'--{name} "$address"'
        for name, known in (("replica-announce-ip", "(replica|slave)"), ("cluster-announce-ip", "cluster"))
        if not re.search(f"{known}-announce-ip", own)
    ]
    sentinel = "" if re.search(r"(?i)sentinel announce-ip", own) else 'announce-ip "$address"'
    folder.mkdir()
    for program in _PROGRAMS:
        names = (*called, program.replace("sentinel", "server"), *_PROGRAMS[:2])
        if server := next(filter(None, (shutil.which(name, path=path) for name in names)), None):
            (script := folder / program).write_text(
                _SCRIPT.format(
                    alias=alias, fixed=f"address={shlex.quote(fixed)}" if fixed else "",
                    server=shlex.quote(server), sentinel=sentinel, options=" ".join(options),
                )
            )  # fmt: skip
            script.chmod(0o755)
    return replace(
        service,
        command=tuple(_CALL.sub(lambda found: f"{_MOUNT}/{found[1]}", word) for word in service.command),
        environment={**service.environment, "PATH": f"{_MOUNT}{os.pathsep}{path}"},
        volumes=(*service.volumes, Volume(target=_MOUNT, source=str(folder))),
        aliases=(*service.aliases, alias),
    )


# -- its contents ------------------------------------------------------------------------------------------

_MOST_KEYS = 2000
_PAUSES_SYNCS = "no-appendfsync-on-rewrite"


def _guarantees(values: Mapping[str, str]) -> Guarantees:
    values = {name: value for name, value in values.items() if (name, value) != (_PAUSES_SYNCS, "no")}
    if "appendonly" not in values:
        return Guarantees(reason="The server does not tell its settings, so a power cut may lose writes.")
    logs = values.get("appendonly") == "yes"
    syncing = settings_text(values, "appendonly", *(("appendfsync", _PAUSES_SYNCS) if logs else ()))
    return Guarantees(syncing, logs and values.get("appendfsync") == "always" and _PAUSES_SYNCS not in values)


def _read(path: str, login: Login, names: Collection[str]) -> Contents | None:
    import redis

    def connect(number: int) -> Any:
        return redis.Redis(
            unix_socket_path=path, db=number, username=login[0] or None, password=login[1] or None,
            socket_timeout=PATIENCE, **_without_retries(),
        )  # fmt: skip

    with connect(0) as server:
        info = server.info()
        if "sentinel" in (info.get("redis_mode"), info.get("server_mode")):
            return None
        if info.get("loading"):
            raise ConnectionError("it is still loading")
        found = Contents("key", primary=info.get("role") == "master", folder="/data")
        with contextlib.suppress(redis.ResponseError):  # the command may be disabled
            found.folder = server.config_get("dir").get("dir", found.folder)
            found.guarantees = _guarantees(server.config_get("*append*"))
    found.started_empty = not info.get("aof_enabled") and info.get("rdb_last_load_keys_loaded") == 0
    if not info.get("aof_enabled") and info.get("rdb_changes_since_last_save"):
        found.forgets[""] = "no-append-only-file"
    for number in (int(name[2:]) for name in info if re.fullmatch(r"db\d+", name)):
        with connect(number) as server:
            known = [
                name.partition(" ")[2].encode("latin-1") for name in names if name.startswith(f"{number} ")
            ]
            keys = list(dict.fromkeys([*known, *itertools.islice(server.scan_iter(count=1000), _MOST_KEYS)]))
            _measure(server, number, keys, found)
    return found


_LENGTHS = {b"list": "LLEN", b"stream": "XLEN", b"set": "SCARD", b"zset": "ZCARD", b"hash": "HLEN"}


def _measure(server: Any, number: int, keys: Sequence[bytes], found: Contents) -> None:
    batch = server.pipeline(transaction=False)
    for key in keys:
        batch.type(key).pttl(key)
    answers = batch.execute()
    for key, kind in zip(keys, answers[::2]):
        batch.execute_command(*((_LENGTHS[kind], key) if kind in _LENGTHS else ("GETRANGE", key, 0, 18)))
    for key, kind, left, size in zip(keys, answers[::2], answers[1::2], batch.execute(raise_on_error=False)):
        name = f"{number} {key.decode('latin-1')}"
        if kind != b"none" and size != 0:
            counter = isinstance(size, bytes) and size.isdigit() and len(size) < 10
            found.sizes[name] = int(size) if counter or isinstance(size, int) else 1
            found.queues |= {name} if kind in (b"list", b"stream") else set()
            found.expires |= {name: time.monotonic() + left / 1e3} if left >= 0 else {}


# -- its adapter -------------------------------------------------------------------------------------------

_SWAP = (
    "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('SET', KEYS[1], ARGV[2]) return 1"
)
_SLOTS = 16384
_SENTINEL = re.compile(r"(?:redis|valkey)-sentinel|--sentinel\b")


def settings(layout: Layout) -> dict[str, Any]:
    """The ports of servers and sentinels, and the passwords in their configuration."""
    texts = {name: layout.configuration(name) for name in layout.services}
    watching = [name for name, text in texts.items() if _SENTINEL.search(text) or 26379 in layout.ports[name]]
    servers = [
        name
        for name, service in layout.services.items()
        if (name in layout.members or (watching and service.what == "Redis"))
        and (name not in watching or 6379 in layout.ports[name])
        and (layout.ports[name] or not re.search(r"(?:redis|valkey)-cli", texts[name]))
    ]
    return {
        "servers": {name: layout.port(name, 6379) for name in servers},
        "sentinels": {name: layout.port(name, 26379) for name in watching},
        "passwords": layout.passwords(_ACCOUNTS, [*servers, *watching]),
        "machines": layout.machines,
    }


@contextlib.contextmanager
def _translated() -> Iterator[None]:
    """An error that the server answers is ``Refused``; after any other, the command may have run."""
    import redis

    try:
        yield
    except redis.exceptions.MovedError as error:  # the library removes this word
        raise Refused(f"MOVED {error}") from None
    except (redis.ResponseError, redis.BusyLoadingError, redis.AuthenticationError) as error:
        raise Refused(str(error)) from None
    except redis.RedisError as error:
        raise (TimeoutError if isinstance(error, redis.TimeoutError) else ConnectionError)(
            str(error)
        ) from None


class _Connection:
    """One connection, with the first password that works."""

    def __init__(self, host: str, port: int, passwords: list[str]) -> None:
        import redis

        self.host = host
        connect: Any = redis.Connection  # it has no annotations
        options = {"socket_connect_timeout": 0.5, "socket_timeout": 1, **_without_retries()}
        for password in (None, *passwords):
            self.link = connect(host, port, password=password, decode_responses=True, **options)
            with _translated(), contextlib.suppress(redis.AuthenticationError):
                self.link.send_command("PING")
                self.link.read_response()
                return
            self.close()
        raise NeedsOwnAdapter(f"{host} needs a password that is not in the system's files")

    def ask(self, *words: object) -> Any:
        with _translated():
            self.link.send_command(*words)
            return self.link.read_response()

    def tables(self, *words: object) -> list[dict[str, str]]:
        return [dict(zip(one[::2], one[1::2])) for one in self.ask(*words)]

    def close(self) -> None:
        self.link.disconnect()


class Client:
    """All reads and writes go to the primary."""

    def __init__(
        self,
        member: str,
        servers: dict[str, int],
        sentinels: dict[str, int],
        passwords: list[str],
        machines: list[list[str]],
    ) -> None:
        near = next(machine for machine in machines if member in machine)
        self.servers, self.sentinels = (
            sorted(some.items(), key=lambda one: (one[0] != member, one[0] not in near))
            for some in (servers, sentinels)
        )
        self.member, self.passwords = member, passwords
        self.slots: list[tuple[int, int, tuple[str, int]]] = []
        """In a cluster: the ranges of slots, and their primaries."""
        self.primaries: dict[tuple[str, int] | None, _Connection] = {}

    def _visit(self, host: str, port: int) -> contextlib.closing[_Connection]:
        return contextlib.closing(_Connection(host, port, self.passwords))

    def _address(self) -> tuple[str, int]:
        """The primary, according to the first that answers."""
        problem = "no server is configured"
        for host, port in self.sentinels or self.servers:
            try:
                with self._visit(host, port) as asked:
                    if not self.sentinels:
                        role = asked.ask("ROLE")
                        return (host, port) if role[0] == "master" else (role[1], int(role[2]))
                    for primary in asked.tables("SENTINEL", "MASTERS")[:1]:
                        found = asked.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", primary["name"])
                        return found[0], int(found[1])
            except (OSError, Refused) as error:
                problem = f"{host}: {error}"
        raise Refused(f"cannot find the primary: {problem}")

    def _ask(self, key: str, *words: object) -> Any:
        """Ask the primary of a key."""
        slot = binascii.crc_hqx(key.encode(), 0) % _SLOTS
        try:
            try:
                return self._primary(slot).ask(*words)
            except Refused as refusal:
                if not refusal.detail.startswith("MOVED"):
                    raise
            ranges = self._primary(slot).ask("CLUSTER", "SLOTS")
            self.slots = [(first, last, (node[0], node[1])) for first, last, node, *_ in ranges]
            return self._primary(slot).ask(*words)
        except Refused:
            self.close()
            raise

    def _primary(self, slot: int) -> _Connection:
        address = next((address for first, last, address in self.slots if first <= slot <= last), None)
        if address not in self.primaries:
            try:
                found = self.primaries[address] = _Connection(*(address or self._address()), self.passwords)
                if found.ask("ROLE")[0] != "master":
                    raise Refused(f"{found.host} is not the primary")
            except OSError as error:
                raise Refused(str(error)) from None
        return self.primaries[address]

    def get(self, key: str) -> int | None:
        found = self._ask(key, "GET", key)
        return None if found is None else int(found)

    def put(self, key: str, value: int) -> None:
        self._ask(key, "SET", key, value)

    def compare_and_set(self, key: str, expected: int, value: int) -> bool:
        return bool(self._ask(key, "EVAL", _SWAP, 1, key, expected, value))

    def leader(self) -> str:
        """In a cluster, the primary of the first slot."""
        if not self.sentinels:
            with self._visit(*self.servers[0]) as own:
                if "cluster_enabled:1" in own.ask("INFO", "cluster"):
                    return str(min(own.ask("CLUSTER", "SLOTS"))[2][0])
        return self._address()[0]

    def guarantees(self) -> Guarantees | None:
        if self.servers[0][0] != self.member:
            return None
        with self._visit(*self.servers[0]) as own:
            words: list[str] = []
            with contextlib.suppress(Refused):  # the command may be disabled
                words = own.ask("CONFIG", "GET", "*append*") + own.ask("CONFIG", "GET", "min-replicas-*")
            found = _guarantees(values := dict(zip(words[::2], words[1::2])))
            if "cluster_enabled:1" in own.ask("INFO", "cluster") and "slave" not in own.ask(
                "CLUSTER", "NODES"
            ):
                reason = "The cluster has no replicas, so no failover was expected."
                return found._replace(reason=reason, fails_over=False)
        return found._replace(others=settings_text(values, "min-replicas-to-write") * (len(self.servers) > 1))

    def lacking(self) -> str:
        """Why a failover would not work yet; empty if nothing is known against it."""
        replicas = 0
        for host, port in self.servers:
            with self._visit(host, port) as server:
                role = server.ask("ROLE")
                is_node = "cluster_enabled:1" in server.ask("INFO", "cluster")
                if is_node and "cluster_state:ok" not in server.ask("CLUSTER", "INFO"):
                    return f"{host} does not see a whole cluster"
            replicas += role[0] == "slave"
            if role[0] == "slave" and role[3] != "connected":
                return f"{host} has not finished copying the data of {role[1]}"
        for host, port in self.sentinels:
            with self._visit(host, port) as sentinel:
                for primary in sentinel.tables("SENTINEL", "MASTERS")[:1]:
                    known = sentinel.tables("SENTINEL", "REPLICAS", primary["name"])
                    if any(one["ip"] == "127.0.0.1" for one in known):
                        raise Unfit(
                            f"{host} knows a replica only as 127.0.0.1: let each server announce its "
                            "service's name with --replica-announce-ip, or use --on docker"
                        )
                    able = [one for one in known if one["flags"] == "slave"]
                    if primary["flags"] != "master" or len(able) < max(replicas, len(known)):
                        return f"{host} does not see the primary and all replicas"
                    if int(primary["num-other-sentinels"]) < len(self.sentinels) - 1:
                        return f"{host} does not know all other sentinels"
        return ""

    def close(self) -> None:
        for connection in self.primaries.values():
            connection.close()
        self.primaries, self.slots = {}, []


_ADAPTERS = tuple(
    Adapter(
        name,
        __name__,
        settings,
        images=f"{name.lower()}(-sentinel|-cluster)?",
        program=f"{name.lower()}-server",
        libraries=("redis",),
        elects=r"sentinel|cluster-enabled\W+yes|REDIS_NODES=",
        timeouts=r"(?i)(?:down.after(?:.milliseconds)?(?: \S+ |\W+)|node.timeout\W+)(\d{1,9})",
        monitor="sentinel",
        on_local=announcing,
        ports=(6379, 26379),
    )
    for name in ("Redis", "Valkey")
)
PRODUCT = Product(
    "Redis",
    ("redis", "valkey", "redismod", "redis-stack", "redis-stack-server", "keydb"),
    _on_local,
    programs=("redis-server", "valkey-server"),
    port=6379,
    greeting=Greeting(PING, rb"\A(\+PONG\r|-NOAUTH |-DENIED |-LOADING )"),
    accounts=_ACCOUNTS,
    read=_read,
    has_queues=True,
    remedies={
        "no-append-only-file": Remedy(
            "{service} has no append-only file: start it with --appendonly yes.",
            ("redis-server", "--appendonly", "yes"),
        )
    },
    adapters=_ADAPTERS,
)
