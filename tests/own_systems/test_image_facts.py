"""Findings and remedies follow from what an image brings with it; a run without its images says so."""

import hashlib
import json
from xml.etree import ElementTree

import pytest
import yaml

import polyarch as pa
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.findings.remedies.fix import remedies
from polyarch.own_systems.readers import engine as connection
from polyarch.runtimes.base import SessionError

OLD, NEW = "/var/lib/postgresql/data", "/var/lib/postgresql"


def compose(**fields):
    fields.setdefault("environment", {"POSTGRES_PASSWORD": "example"})
    return yaml.safe_dump({"services": {"db": fields}, "volumes": {"db-data": {}}})


def override(project, cause, advice="", **fields):
    finding = Finding(
        kind="lost", part="db", fault="crash", evidence="", repeat="", advice=advice, cause=cause
    )
    file = project.folder / "fix.yaml"
    files, _ = remedies([finding], project.read(compose(**fields), WORD="plum"), (), file)
    return yaml.safe_load(files[file])["services"]["db"] if files else None


@pytest.mark.parametrize(
    ("lines", "fields", "kept"),
    [
        ("", {}, "redis-server "),
        ('CMD ["redis-server", "/etc/my $redis.conf"]', {}, "redis-server '/etc/my $$redis.conf' "),
        ('ENTRYPOINT ["redis-server", "/etc/redis.conf"]', {}, ""),
        ('CMD ["redis-server", "/a.conf"]', {"command": "--requirepass ${WORD}"}, "--requirepass ${WORD} "),
        ("CMD redis-server /etc/redis.conf", {}, None),
        ('ENTRYPOINT ["sh", "/start.sh"]', {}, None),
        ("FROM redis/redis-stack-server", {}, None),
        ("FROM valkey/valkey:8", {}, "valkey-server "),
    ],
)
def test_a_remedy_adds_to_the_command_or_leaves_it_alone(project, lines, fields, kept):
    project.file("Dockerfile", f"FROM redis:7\n{lines}\n")
    change = override(project, "no-append-only-file", build=".", **fields)
    assert change == (None if kept is None else {"command": f"{kept}--appendonly yes"})


@pytest.mark.parametrize(
    ("image", "mounts", "missing"),
    [
        ("postgres:17", [OLD], ""),
        ("postgres:17-alpine", [NEW], OLD),
        ("docker.io/library/postgres:18.1", [], NEW),
        ("pgvector/pgvector:0.8.1-pg18", [NEW], ""),
        ("postgres", [], NEW),
        ("postgres", [OLD], ""),
    ],
)
def test_the_innermost_mount_decides_whether_data_is_kept(project, image, mounts, missing):
    (db,) = project.read(compose(image=image, volumes=[f"db-data:{path}" for path in mounts])).services
    assert db.inspection.missing_volume(db.environment["PGDATA"]) == missing


def test_a_volume_of_a_dockerfile_hides_the_named_one_above_it(project):
    project.file("Dockerfile", 'FROM redis:7\nVOLUME ["/srv/redis"]\n')
    fields = {"build": ".", "volumes": ["db-data:/srv"]}
    assert (
        project.read(compose(**fields)).services[0].inspection.missing_volume("/srv/redis/a") == "/srv/redis"
    )
    change = override(project, "no-volume", "Mount a named volume at /srv/redis of db.", **fields)
    assert change == {"volumes": ["db-data-2:/srv/redis"]}


def test_local_refuses_what_the_image_refuses_and_images_that_it_does_not_know(project):
    assert "refuses to start" in project.refused(compose(image="postgres:18", volumes=[f"db-data:{OLD}"]))
    for image in ("ghcr.io/acme/postgres:17", "bitnami/redis:7"):
        assert "default settings are not known: use --on docker" in project.refused(compose(image=image))
    project.file("polyarch.yaml", "services: {db: {command: redis-server --appendonly yes}}")
    assert project.read().services[0].command[-2:] == ("--appendonly", "yes")


def test_an_unknown_docker_context_is_an_error_also_in_junit(project, monkeypatch):
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(project.folder))
    host, junit = f"unix://{project.folder}/engine.sock", project.folder / "junit.xml"
    meta = {"Name": "mine", "Endpoints": {"docker": {"Host": host}}}
    project.file(f"contexts/meta/{hashlib.sha256(b'mine').hexdigest()}/meta.json", json.dumps(meta))
    monkeypatch.setenv("DOCKER_CONTEXT", "mine")
    assert list(connection._hosts()) == [host]
    monkeypatch.setenv("DOCKER_CONTEXT", "mien")
    with pytest.raises(SessionError, match="unknown Docker context 'mien'"):
        list(connection._hosts())
    for verb in pa.run, pa.check:
        with pytest.raises(SessionError, match="unknown Docker context"):
            verb(project.file("compose.yaml", compose(image="redis:7")), junit=junit)
        assert "mien" in ElementTree.parse(junit).find(".//error").get("message")
        junit.unlink()
