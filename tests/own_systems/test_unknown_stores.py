"""Stores whose images have names that Polyarch does not know."""

import mmap
import time

import pytest

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.instruments.feeds.files import Files
from polyarch.own_systems.instruments.feeds.folders import Folder
from polyarch.own_systems.readers.containers import _service
from polyarch.own_systems.sandbox.spares import programs_in


def volume(target):
    return {"type": "volume", "source": "data", "target": target}


def project(root, db, address="", **web):
    """The description of Compose's model of an application and one further service."""
    definitions = {"web": {"image": "shop", "environment": {"ADDRESS": address}, **web}, "db": db}
    services = tuple(_service(name, definitions, {}, root, {}) for name in definitions)
    return Description(name="shop", file="compose.yaml", root=str(root), services=services)


PROBED = {"healthcheck": {"test": ["CMD-SHELL", "pg_isready -U app"]}}
DATA = {"volumes": [volume("/var/lib/postgresql/data")]}


@pytest.mark.parametrize(
    ("image", "fields", "address", "product"),
    [
        ("zulip/zulip-postgresql:14", DATA, "", "PostgreSQL"),
        ("mongodb/mongodb-community-server", {}, "mongodb://ada:x@db/shop", "MongoDB"),
        ("corp/database", DATA, "postgresql+asyncpg://db/shop", "PostgreSQL"),
        ("paradedb/paradedb", DATA | PROBED, "", "PostgreSQL"),
        ("percona/percona-server", {"ports": [{"target": 3306}]}, "", "MySQL"),
        ("dragonfly", {"expose": ["6379"], "volumes": [volume("/data")]}, "db:6379", "Redis"),
        ("edoburu/pgbouncer", {"expose": ["5432"], **PROBED}, "postgres://db/shop", ""),
        ("pgcat", {"expose": ["5432"], **PROBED}, "postgres://db/shop", ""),
        ("corp/postgres-tools", DATA | {"depends_on": {"web": {}}}, "", ""),
        ("corp/node-mongo-api", {"ports": [{"target": 3000}]}, "http://db:3000", ""),
        ("corp/api", {"volumes": [volume("/data/db")]}, "mongodb://db.example.com", ""),
    ],
)
def test_a_store_is_known_by_what_it_keeps_and_speaks(tmp_path, image, fields, address, product):
    found = project(tmp_path, {"image": image, **fields}, address)
    assert [service.what for service in found.services] == ["", product]


@pytest.mark.parametrize(
    ("source", "fields", "is_doubled"),
    [
        ("data", {}, False),
        ("not-yet-there", {}, False),
        ("config.toml", {"volumes": [volume("/index")]}, False),
        ("config.toml", {}, True),
        ("code", {}, True),
        ("data", {"working_dir": "/mounted"}, True),
        ("data", {"environment": {"SHOP": "http://web:8000"}}, True),
    ],
)
def test_a_store_that_keeps_its_files_in_a_folder_is_not_doubled(tmp_path, source, fields, is_doubled):
    for name in "data/VERSION", "code/main.py", "config.toml":
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    mounts = [
        {"type": "bind", "source": str(tmp_path / source), "target": "/mounted"},
        *fields.get("volumes", ()),
    ]
    found = project(tmp_path, {"image": "typesense/typesense", **fields, "volumes": mounts}, "http://db:7700")
    assert programs_in(found, "web") == (["web", "db"] if is_doubled else ["web"])


def test_the_limit_on_ports_holds_on_an_engine_too(tmp_path):
    with pytest.raises(ValueError, match="db: too many ports: the limit is 1000"):
        project(tmp_path, {"image": "turn", "expose": ["1-60000"]})


@pytest.mark.parametrize("image", ["axllent/mailpit:v1", "maildev/maildev", "mailhog/mailhog", "adminer"])
def test_a_service_for_development_is_never_doubled(tmp_path, image):
    assert programs_in(project(tmp_path, {"image": image}), "web") == ["web"]


def test_a_write_through_a_memory_map_is_put_back(tmp_path):
    (tmp_path / "data").mkdir()
    (path := tmp_path / "data/pages").write_bytes(bytes(4096))
    files, folders = Files(str(tmp_path / "scratch")), [Folder("db", str(path.parent), "/data")]
    with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
        pages[0] = 1
        time.sleep(0.05)  # a file that has just changed is read again anyway
        first = files.changes(folders, ["db"])["state"]
        pages[0] = 2  # its page is dirty already, so the file keeps its time
        assert files.changes(folders, ["db"])["changes"] == []
        assert files.rewind(first)["running"] == ["db"]
        assert pages[0] == 2
    assert files.rewind(first, stopped=["db"])["failures"] == []
    assert path.read_bytes()[0] == 1
