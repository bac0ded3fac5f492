"""``polyarch export compose.yaml``: your own system as files for Kubernetes, with what it needs."""

from __future__ import annotations

import base64
import re
import shlex
import shutil
from pathlib import Path
from typing import Any

import msgspec
import pytest
import yaml

import polyarch as pa
from polyarch.diagnosis.findings.record import Diagnosis, Part
from polyarch.experiment.results.run import BlastRadius, load

COMPOSE = """
services:
  web:
    build: .
    command: python server.py
    environment: {GREETING: hi, DB_PASSWORD: geheim}
    volumes: ["./site.conf:/etc/site.conf", "./photos:/photos"]
    deploy: {replicas: 2}
  db:
    image: postgres:16
    environment: {POSTGRES_PASSWORD: auch}
    volumes: ["rows:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready}
volumes: {rows: {}}
"""


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    folder = tmp_path / "shop"
    (folder / "photos").mkdir(parents=True)
    (folder / "compose.yaml").write_text(COMPOSE)
    (folder / "site.conf").write_text("title shop\n")
    (folder / "server.py").write_text("")
    (folder / "Dockerfile").write_text("FROM python:3.12\nWORKDIR /app\nCOPY . .\n")
    return folder / "compose.yaml"


@pytest.fixture
def record(tmp_path: Path) -> Path:
    """That of a run in which web was needed and db was not."""
    run = pa.run("single_server", "kv", duration=0.1)
    cpus = run.environment.cpus
    run = msgspec.structs.replace(run, utilisation={"web": {"cores": 0.25 / cpus}, "db": {"cores": 0.0}})
    failures = tuple(
        BlastRadius(architecture="shop", role=role, process=f"{role}-0", runtime="local", attempted=9, lost=0,
                    unknown=0, recovery_s=0.0, single_point_of_failure=role == "web")
        for role in ("web", "db")
    )  # fmt: skip
    parts = (
        Part(name="web", processes=2, ports=(8000,), start_s=0.1, memory_mb=61.0),
        Part(name="db", what="PostgreSQL", processes=1, ports=(5432,), start_s=0.5, memory_mb=30.0),
    )
    found = Diagnosis(
        system="compose.yaml", front="web", requests=(), parts=parts, run=run, failures=failures
    )
    found.save(tmp_path / "record.json")
    return tmp_path / "record.json"


def objects(file: Path) -> dict[tuple[str, str], Any]:
    documents = yaml.safe_load_all(file.read_text())
    return {(one["kind"], one["metadata"]["name"]): one for one in documents}


def test_a_compose_file_becomes_objects_for_kubernetes(shop: Path, record: Path, tmp_path: Path) -> None:
    made = pa.export(shop, to="kubernetes", output=tmp_path / "out", measured=record)
    found = objects(tmp_path / "out" / "kubernetes.yaml")
    web, db = found["Deployment", "web"]["spec"], found["StatefulSet", "db"]["spec"]
    assert web["replicas"] == 2
    container = web["template"]["spec"]["containers"][0]
    assert container["args"] == ["python", "server.py"]
    assert "command" not in container  # it would replace the entry point of the image
    assert container["resources"]["requests"] == {"cpu": "250m", "memory": "31M"}
    assert found["ConfigMap", "web-0"]["data"] == {"site.conf": "title shop\n"}
    assert db["volumeClaimTemplates"][0]["metadata"]["name"] == "db-0"
    assert db["template"]["spec"]["containers"][0]["readinessProbe"]["exec"]["command"][-1] == "pg_isready"
    assert found["Service", "db"]["spec"]["ports"][0]["port"] == 5432
    assert [found["PodDisruptionBudget", name]["spec"]["maxUnavailable"] for name in ("web", "db")] == [0, 0]
    assert made.start[0].startswith("docker build -t shop-web -f ")
    assert " && ".join(made.start) in made.text().splitlines()
    assert any("photos is not mounted" in note for note in made.notes)


@pytest.mark.parametrize(
    ("part", "tolerates"),
    [
        ({"what": "PostgreSQL", "exercised": False}, None),
        ({"what": "PostgreSQL", "exercised": True}, None),
        ({"exercised": True}, None),  # it has a volume
        ({"processes": 2, "exercised": False}, None),
        ({"what": "MongoDB", "processes": 3, "exercised": True}, True),
    ],
)
def test_a_store_may_be_drained_only_if_another_has_taken_over(shop, record, tmp_path, part, tolerates):
    found = load(record, Diagnosis)
    db = Part(**{"name": "db", "processes": 1, "ports": (5432,), "start_s": 0.5, **part})
    msgspec.structs.replace(found, parts=(found.parts[0], db)).save(tmp_path / "other.json")
    made = pa.export(shop, to="kubernetes", output=tmp_path / "out", measured=tmp_path / "other.json")
    budget = objects(tmp_path / "out" / "kubernetes.yaml")["PodDisruptionBudget", "db"]
    assert (made.tolerates.get("db"), budget["spec"]["maxUnavailable"]) == (tolerates, bool(tolerates))


def test_passwords_are_in_a_file_that_nobody_else_can_read(shop: Path, record: Path, tmp_path: Path) -> None:
    pa.export(shop, to="kubernetes", output=tmp_path / "out", measured=record)
    secret = tmp_path / "out" / "secret.yaml"
    assert "geheim" not in (tmp_path / "out" / "kubernetes.yaml").read_text()
    assert objects(secret)["Secret", "shop-secrets"]["stringData"] == {
        "web.DB_PASSWORD": "geheim", "db.POSTGRES_PASSWORD": "auch",
    }  # fmt: skip
    assert secret.stat().st_mode & 0o077 == 0


def test_for_compose_a_second_file_adds_what_was_measured(shop: Path, record: Path, tmp_path: Path) -> None:
    made = pa.export(shop, output=tmp_path / "out", measured=record)
    added = yaml.safe_load((tmp_path / "out" / "measured.yaml").read_text())["services"]
    assert added["web"] == {
        "deploy": {"replicas": 2, "resources": {"reservations": {"cpus": "0.25", "memory": "31M"}}}
    }
    assert f"-f {shop} -f {tmp_path}/out/measured.yaml" in made.start[0]


def test_tasks_aliases_and_overrides_are_not_lost(shop: Path, record: Path, tmp_path: Path) -> None:
    override = shop.with_name("compose.override.yaml")
    override.write_text("""
    services:
      db_migrate: {build: ., command: python server.py}
      db: {networks: {default: {aliases: [database]}}}
      web:
        depends_on: {db_migrate: {condition: service_completed_successfully}}
        environment: {BROKER: "amqp://shop:geheim@db"}
        volumes: ["rows:/rows"]
    """)
    made = pa.export(shop, to="kubernetes", output=tmp_path / "out", measured=record)
    written = tmp_path / "out" / "kubernetes.yaml"
    assert {("Job", "db-migrate"), ("Service", "database")} <= set(objects(written))
    assert "geheim" not in written.read_text()
    assert "db_migrate is called db-migrate" in str(made)
    assert "its own volume rows" in str(made)
    assert f"-f {override} " in pa.export(shop, output=tmp_path / "compose", measured=record).start[0]


def test_what_was_not_measured_is_not_exported(shop: Path, record: Path, tmp_path: Path) -> None:
    shop.write_text(COMPOSE.replace("  db:", "  store:"))
    for says, options in {
        "about the services db, web, not store, web": {},
        "compose or kubernetes": {"to": "swarm"},
        "setup cannot be exported": {"setup": "timeout"},
    }.items():
        with pytest.raises(ValueError, match=says):
            pa.export(shop, output=tmp_path / "out", measured=record, **options)


def test_a_limit_that_is_no_number_is_refused_with_its_line(shop, record, tmp_path):
    shop.write_text(COMPOSE.replace("build: .", "build: .\n    cpus: lots"))
    with pytest.raises(ValueError, match=r"compose\.yaml:5: cpus takes a number"):
        pa.export(shop, to="kubernetes", output=tmp_path / "out", measured=record)


def test_only_a_compose_file_can_be_exported(tmp_path: Path) -> None:
    (tmp_path / "Procfile").write_text("web: python server.py\n")
    (tmp_path / "server.py").write_text("")
    with pytest.raises(ValueError, match="only a Compose file names images"):
        pa.export(tmp_path / "Procfile")


DETAILED = """
services:
  web:
    build: {context: ./my app, target: prod, args: {MODE: fast, NPM_TOKEN: "${PW}"}}
    command: [python, server.py, --key, "${PW}", --password, in-file, "$$(HOME)", "$$HOME"]
    environment: {PLAIN: "pre-${PW}", PRICE: "a$$$$b"}
    healthcheck: {test: [CMD, ping, "${PW}"]}
    volumes: ["./tls.key:/tls.key", "./a logo:/logo", "./site.conf:/site.conf"]
    secrets: [word, {source: variable, target: other}]
    configs: [{source: motto, target: /etc/motto}]
  db: {image: "example/search:8"}
secrets: {word: {file: ./word.txt}, variable: {environment: PW}}
configs: {motto: {content: "open\\n"}}
"""


def test_kubernetes_gets_what_docker_would_and_secrets_only_in_secrets(shop, record, tmp_path):
    folder = shop.parent
    (folder / "my app").mkdir()
    files = {
        "compose.yaml": DETAILED.encode(), ".env": b"PW=from-env", "tls.key": b"k", "word.txt": b"w",
        "a logo": b"\xff\x00\r\n", "site.conf": b"requirepass abcd\n",
        "polyarch.yaml": b"services: {db: python server.py}",
        "my app/Dockerfile": b"FROM python:3.12 AS prod",
    }  # fmt: skip
    for name, content in files.items():
        (folder / name).write_bytes(content)
    made = pa.export(shop, to="kubernetes", output=tmp_path / "out", measured=record)
    public, secret = (objects(tmp_path / "out" / name) for name in ("kubernetes.yaml", "secret.yaml"))
    assert not re.search("from-env|in-file|abcd", f"{public} {made.start} {made.notes}")
    web, db = (public["Deployment", name]["spec"]["template"]["spec"] for name in ("web", "db"))
    assert db["containers"][0]["image"] == "example/search:8"
    assert "args" not in db["containers"][0]
    assert shlex.split(made.start[0])[6:] == [
        "--target", "prod", "--build-arg", "MODE=fast", "--build-arg", "NPM_TOKEN", str(folder / "my app"),
    ]  # fmt: skip

    (container,), stored, variables = web["containers"], secret["Secret", "shop-secrets"]["stringData"], {}

    def expanded(text):  # as Kubernetes does
        return re.sub(r"\$\$|\$\((\w+)\)", lambda found: variables[found[1]] if found[1] else "$", text)

    for one in container["env"]:
        key = one.get("valueFrom", {}).get("secretKeyRef", {}).get("key")
        variables[one["name"]] = stored[key] if key else expanded(one["value"])
    assert (variables["PLAIN"], variables["PRICE"]) == ("pre-from-env", "a$$b")
    arguments = [expanded(word) for word in container["args"][2:]]
    assert arguments == ["--key", "from-env", "--password", "in-file", "$(HOME)", "$HOME"]
    probe = container["readinessProbe"]["exec"]["command"][-1]
    assert variables[re.fullmatch(r'eval "\$(\w+)"', probe)[1]] == "ping from-env"

    def content(mount):
        if found := secret.get(("Secret", mount["name"])):
            return "secret", base64.b64decode(found["data"][mount["subPath"]])
        found = public["ConfigMap", mount["name"]]
        if "data" in found:
            return "public", found["data"][mount["subPath"]].encode()
        return "public", base64.b64decode(found["binaryData"][mount["subPath"]])

    assert {mount["mountPath"]: content(mount) for mount in container["volumeMounts"]} == {
        "/tls.key": ("secret", b"k"),
        "/logo": ("public", files["a logo"]),
        "/site.conf": ("secret", files["site.conf"]),
        "/run/secrets/word": ("secret", b"w"),
        "/run/secrets/other": ("secret", b"from-env"),
        "/etc/motto": ("public", b"open\n"),
    }


PUBLIC_IMAGES = """
services:
  web:
    image: example/shop
    entrypoint: []
    command: serve
    env_file: web.env
    environment: {MODE: live}
    ports: ["8000:8000", "5353:53/udp"]
    volumes: [".:/app", /app/cache, "modules:/app/node_modules", {type: tmpfs, target: /scratch}]
    tmpfs: ["/run:size=1m"]
    user: "1000:50"
    read_only: true
    cap_add: [CAP_NET_ADMIN]
    deploy: {resources: {limits: {cpus: "0.1", memory: 1g}}}
    stop_grace_period: 1m
    sysctls: {net.core.somaxconn: 1024}
    hostname: db
  db: {image: example/store, container_name: rows, user: store, volumes: ["./not-yet:/data"]}
volumes: {modules: {}}
"""


@pytest.mark.skipif(not shutil.which("docker-compose"), reason="needs Docker Compose")
def test_a_system_that_was_measured_in_containers_keeps_their_settings(shop, record, tmp_path):
    found = load(record, Diagnosis)
    msgspec.structs.replace(found, run=msgspec.structs.replace(found.run, runtime="docker")).save(record)
    shop.write_text(PUBLIC_IMAGES)
    shop.with_name("web.env").write_text("MODE=test\nLOGIN='geheim'\n")
    (more := tmp_path / "more.yaml").write_text("services: {db: {image: example/store:2}}")
    made = pa.export(shop, to="kubernetes", output=tmp_path / "out", measured=record, overrides=[more])
    public, secret = (objects(tmp_path / "out" / name) for name in ("kubernetes.yaml", "secret.yaml"))
    assert secret["Secret", "shop-secrets"]["stringData"] == {"web.LOGIN": "geheim"}
    pod = public["Deployment", "web"]["spec"]["template"]["spec"]
    (web,) = pod["containers"]
    assert (web["command"], web.get("args")) == (["serve"], None)
    assert web["env"][1:] == [{"name": "MODE", "value": "live"}]
    assert web["resources"] == {
        "requests": {"cpu": "100m", "memory": "31M"}, "limits": {"cpu": "100m", "memory": "1024Mi"},
    }  # fmt: skip
    assert web["securityContext"] == {
        "runAsUser": 1000, "runAsGroup": 50, "readOnlyRootFilesystem": True,
        "capabilities": {"add": ["NET_ADMIN"]},
    }  # fmt: skip
    assert [mount["mountPath"] for mount in web["volumeMounts"]] == ["/scratch", "/run"]
    assert [volume["emptyDir"] for volume in pod["volumes"]] == [{"medium": "Memory"}] * 2
    assert pod["terminationGracePeriodSeconds"] == 60
    assert public["Service", "web"]["spec"]["ports"][1] == {"name": "udp-53", "port": 53, "protocol": "UDP"}
    assert public["Service", "db"]["spec"] == public["Service", "rows"]["spec"]
    db = public["StatefulSet", "db"]["spec"]["template"]["spec"]["containers"][0]
    assert (db["image"], db["volumeMounts"][0]["mountPath"]) == ("example/store:2", "/data")
    assert [note for note in made.notes if "not exported" in note] == [
        "web: not exported: sysctls", "db: not exported: user (Kubernetes takes only numbers)",
    ]  # fmt: skip


def test_names_are_valid_and_stay_different(shop, record, tmp_path):
    task, names = "{build: ., command: python server.py}", ["set_up", "set-up", "x" * 80]
    needs = {name: {"condition": "service_completed_successfully"} for name in names}
    shop.with_name("compose.override.yaml").write_text(
        yaml.safe_dump(
            {"services": {"web": {"depends_on": needs}, **{n: yaml.safe_load(task) for n in names}}}
        )
    )
    made = pa.export(shop, to="kubernetes", output=tmp_path / "out", measured=record)
    jobs = {name for kind, name in objects(tmp_path / "out" / "kubernetes.yaml") if kind == "Job"}
    assert jobs == {"set-up", "set-up-2", "x" * 52}
    assert any(note.startswith("set_up is called set-up-2") for note in made.notes)
