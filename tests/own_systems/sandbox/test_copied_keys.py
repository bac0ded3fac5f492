"""The modes and owners of the files that are copied to an engine in a virtual machine."""

import tarfile
from types import SimpleNamespace

import pytest

from polyarch.own_systems.description.model import Service, Volume
from polyarch.own_systems.sandbox.containers import copies


@pytest.mark.parametrize(
    ("what", "definition", "mode", "owner"),
    [
        ("MongoDB", {"image": "mongo:8"}, 0o400, 999),
        ("PostgreSQL", {"image": "postgres:17-alpine"}, 0o400, 70),
        ("PostgreSQL", {"image": "postgres:17", "user": "1234:1234"}, 0o400, 1234),
        ("", {"image": "shop"}, 0o444, 0),
    ],
)
def test_a_stores_key_stays_private_and_becomes_its_own(tmp_path, monkeypatch, what, definition, mode, owner):
    monkeypatch.setattr(copies, "sys", SimpleNamespace(platform="darwin"))
    folder = tmp_path / "keys"
    folder.mkdir()
    (folder / "key").touch(0o400)
    mount = Volume(source=str(folder), target="/keys")
    service = Service(name="db", command=(), folder="", what=what, container=definition, volumes=(mount,))
    copies.write_archive([folder], tmp_path / "copies.tar", rootless=True, services=[service])
    with tarfile.open(tmp_path / "copies.tar") as archive:
        _, key = archive.getmembers()
    assert (key.mode, key.uid) == (mode, owner)
