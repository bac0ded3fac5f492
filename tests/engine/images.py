"""Makes images without a registry, from the programs of Debian and conda-forge that are installed here.

They have the names and the conventions of the public images that ``examples/shop`` uses, and hold nothing
but their program, its libraries and BusyBox.  ``python tests/engine/images.py`` imports them into the engine
of ``DOCKER_HOST``, which must be a private one.
"""

from __future__ import annotations

import io
import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
from importlib import metadata
from pathlib import Path

from polyarch.own_systems.readers.engine import connect, find_engine
from polyarch.own_systems.sandbox.containers.libraries import is_compiled, libraries_of
from polyarch.own_systems.sandbox.containers.own_image import OF_THE_HUB
from polyarch.runtimes.component import find_program

POSTGRESQL = Path(
    os.environ.get("POLYARCH_TEST_POSTGRESQL", Path(__file__).parents[2] / ".venv-engine")
).resolve()

USERS = {
    "/etc/passwd": "root:x:0:0::/root:/bin/sh\npostgres:x:999:999::/var/lib/postgresql:/bin/sh\n"
    "nobody:x:65534:65534::/:/bin/false\n",
    "/etc/group": "root:x:0:\npostgres:x:999:\nnogroup:x:65534:\n",
    "/etc/nsswitch.conf": "hosts: files dns\n",
}

NGINX = """daemon off; user nobody nogroup; pid /tmp/nginx.pid; error_log stderr;
events {}
http { access_log off; include /etc/nginx/conf.d/*.conf; }
"""

REDIS = """#!/bin/sh
[ "$1" != redis-server ] || set -- "$@" --protected-mode no
exec "$@"
"""

POSTGRES = """#!/bin/sh
set -e
if [ "$(id -u)" = 0 ]; then
    mkdir -p "$PGDATA" && chown postgres "$PGDATA"
    exec su postgres -c 'exec "$0" "$@"' -- "$0" "$@"
fi
: "${POSTGRES_USER:=postgres}" "${POSTGRES_DB:=$POSTGRES_USER}"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    echo "${POSTGRES_PASSWORD:-none}" > /tmp/password
    initdb -U "$POSTGRES_USER" --pwfile /tmp/password -E UTF8 --locale C --no-sync
    echo "host all all all ${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}" >> "$PGDATA/pg_hba.conf"
    echo "listen_addresses = '*'" >> "$PGDATA/postgresql.conf"
    echo "unix_socket_directories = '/tmp, /var/run/postgresql'" >> "$PGDATA/postgresql.conf"
    pg_ctl -w -o "-c listen_addresses=" start
    [ "$POSTGRES_DB" = postgres ] || psql -U "$POSTGRES_USER" -d postgres -c "CREATE DATABASE $POSTGRES_DB"
    for file in /docker-entrypoint-initdb.d/*.sql; do
        [ ! -e "$file" ] || psql -v ON_ERROR_STOP=1 -U "$POSTGRES_USER" -d "$POSTGRES_DB" -f "$file"
    done
    pg_ctl -w -m fast stop
fi
exec "$@"
"""


def program(name):
    found = shutil.which(name, path="/usr/bin:/usr/sbin:/bin")
    assert found, f"{name} is not installed: make docker-test installs it"
    return found


def libraries(programs):
    said = subprocess.run(["ldd", *programs], capture_output=True, text=True).stdout
    return {os.path.normpath(path) for path in re.findall(r"(/\S+) \(0x", said)}


def image(client, name, *, programs=(), trees=(), files=(), texts=None, links=None, folders=(), changes=()):
    """Import an image of BusyBox, the programs with their libraries, whole folders, and the given files."""
    busybox = program("busybox")
    below = (str(path) for tree in trees for path in Path(tree).rglob("*") if path.is_file())
    inner = [
        *files,
        *(path for path in below if not re.search(r"/(test|site-packages|config-[^/]*)/|\.opt-", path)),
    ]
    loaded = [*programs, *(path for path in inner if path.endswith(".so"))]
    needed = {*libraries(loaded), "/etc/ld.so.cache"} if loaded else ()  # some lie outside the usual folders
    files = {busybox, *programs, *inner, *needed}
    applets = subprocess.run([busybox, "--list"], capture_output=True, text=True).stdout.split()
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", dereference=True) as archive:

        def add(path, kind, mode=0o755, content=b"", link=""):
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.type, entry.mode, entry.size, entry.linkname = kind, mode, len(content), link
            archive.addfile(entry, io.BytesIO(content))

        for parent in sorted(
            {str(parent) for file in files for parent in Path(file).parents} - {"/", "/tmp"}
        ):
            add(parent, tarfile.DIRTYPE)
        for file in sorted(files):
            archive.add(file)
        for folder in ("/tmp", *folders):
            add(folder, tarfile.DIRTYPE, 0o1777)
        for path, text in {**USERS, **(texts or {})}.items():
            add(path, tarfile.REGTYPE, content=text.encode())
        for path, target in {**{f"/bin/{applet}": busybox for applet in applets}, **(links or {})}.items():
            if path not in files:
                add(path, tarfile.SYMTYPE, link=target)
    client.import_image_from_data(
        buffer.getvalue(), repository=f"docker.io/library/{name}", changes=list(changes)
    )


def command(*words):
    return f"CMD {json.dumps(words)}"


def make_all(client):
    assert os.environ.get("POLYARCH_TEST_ENGINE"), "these images would replace the public ones of their names"
    image(client, "busybox:latest", changes=[command("sh")])
    python = os.path.realpath(program("python3"))
    image(
        client, "python:3-slim", programs=[python], trees=[f"/usr/lib/{Path(python).name}"],
        links={"/usr/bin/python": python, "/usr/bin/python3": python}, changes=[command("python")],
    )  # fmt: skip
    image(
        client,
        "redis:7",
        programs=[program("redis-server"), program("redis-cli")],
        folders=["/data"],
        texts={"/entrypoint": REDIS},
        changes=[
            'ENTRYPOINT ["/entrypoint"]',
            command("redis-server"),
            "WORKDIR /data",
            "VOLUME /data",
            "EXPOSE 6379",
        ],
    )
    image(
        client,
        "nginx:alpine",
        programs=[program("nginx")],
        texts={"/etc/nginx/nginx.conf": NGINX},
        folders=["/var/lib/nginx", "/var/log/nginx", "/etc/nginx/conf.d"],
        changes=[command("nginx"), "EXPOSE 80"],
    )
    tools = [
        str(POSTGRESQL / "bin" / name)
        for name in ("postgres", "initdb", "pg_ctl", "psql", "pg_isready", "pg_basebackup")
    ]
    modules = [
        str(file)
        for name in ("plpgsql", "dict_snowball", "libpqwalreceiver")
        for file in POSTGRESQL.glob(f"lib/**/{name}.so")
    ]
    image(
        client, "postgres:17", programs=[*tools, *modules], trees=[POSTGRESQL / "share"],
        texts={"/entrypoint": POSTGRES}, folders=["/var/lib/postgresql/data", "/var/run/postgresql"],
        links={f"/bin/{Path(tool).name}": tool for tool in tools},
        changes=[
            'ENTRYPOINT ["/entrypoint"]', command("postgres"), "ENV PGDATA=/var/lib/postgresql/data",
            "VOLUME /var/lib/postgresql/data", "EXPOSE 5432",
        ],
    )  # fmt: skip


def make_for_exports(client):
    """The images that exported architectures name.  Python's has their packages, so pip needs no index."""
    assert os.environ.get("POLYARCH_TEST_ENGINE"), "these images would replace the public ones of their names"
    if client.images("nats:2.11"):
        return
    python, packages = os.path.realpath(sys.executable), sysconfig.get_path("purelib")
    names = "asyncpg cffi cryptography httptools msgspec nats-py pip psutil pycparser pynacl uvloop wasmtime"
    names = " ".join(
        [names, *filter(is_compiled, [*OF_THE_HUB.distributions, *libraries_of(["redis"]).distributions])]
    )  # for the hub, and for a store's clients
    files = [os.path.normpath(file.locate()) for name in names.split() for file in metadata.files(name)]
    image(
        client, f"python:3.{sys.version_info.minor}-slim", programs=[python],
        trees=[os.path.realpath(sysconfig.get_path("stdlib"))], files=filter(os.path.exists, files),
        links={"/bin/python": python},
        texts={"/bin/pip": '#!/bin/sh\nexec python -m pip --disable-pip-version-check "$@" --no-index\n'},
        changes=[f"ENV PYTHONPATH={packages}"],
    )  # fmt: skip
    nats = str(find_program("nats-server", "make install"))
    image(client, "nats:2.11", programs=[nats], changes=[f"ENTRYPOINT {json.dumps([nats])}"])


if __name__ == "__main__":
    make_all(connect(find_engine()))
