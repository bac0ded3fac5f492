"""Compose files as people write them."""

from __future__ import annotations

import os
import sys

import msgspec
import pytest

from polyarch.own_systems.description.model import Health, Volume, front_of
from polyarch.own_systems.readers.detect import is_system_file

SHOP = """
services:
  db:
    image: postgres:16
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}
  web:
    build: ./web
    ports: ["8080:8000", "127.0.0.1:9000-9001:9000-9001", "53:53/udp"]
    environment:
      - DATABASE_URL=postgres://postgres:secret@db/shop
      - API_KEY
    depends_on:
      db: {condition: service_healthy}
    deploy: {replicas: 3}
    restart: unless-stopped
volumes:
  unused:
"""
DOCKERFILE = """
FROM python:3.12-slim AS base
WORKDIR /code
ENV MODE=production WORKERS=2
COPY requirements.txt .
COPY . .
EXPOSE 8000
CMD ["uvicorn", "main:app", \\
     "--port", "8000"]
"""


def test_a_project_with_a_dockerfile_and_a_database_is_read(project) -> None:
    project.file("web/Dockerfile", DOCKERFILE)
    project.file("web/main.py")
    description = project.read(SHOP, API_KEY="abc")
    assert msgspec.json.encode(description)
    db, web = description.services
    assert description.name == "shop"
    assert web.command == ("uvicorn", "main:app", "--port", "8000")
    assert web.folder == "/code"
    assert (
        web.environment.items()
        >= {
            "DATABASE_URL": "postgres://postgres:secret@db/shop",
            "API_KEY": "abc",
            "MODE": "production",
            "WORKERS": "2",
        }.items()
    )
    assert web.ports == web.published == (8000, 9000, 9001)
    assert web.needs == {"db": "healthy"}
    assert (web.replicas, web.restarts) == (3, True)
    assert Volume(source=str(project.folder / "web"), target="/code") in web.volumes
    assert (db.what, db.ports, db.root) == ("PostgreSQL", (5432,), False)
    assert db.environment["POSTGRES_DB"] == "shop"


def test_what_is_done_differently_is_noted_with_its_line(project) -> None:
    found = project.notes(
        """services:
  web:
    command: npm start
    mem_limit: 512m
    ports:
      - 53:53/udp
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
      - ./missing:/data
    environment:
      MODE: $MODE
    healthcheck: {test: wget -q localhost}
"""
    )
    assert "not limited" in found[4]
    assert "only TCP" in found[6]
    assert "docker.sock is not mounted" in found[8]
    assert "empty folder" in found[9]
    assert "wget" in found[12]
    assert found[0] == "$MODE is not set: it is empty"


def test_fields_that_do_not_matter_are_accepted_without_a_word(project) -> None:
    text = """services:
  web:
    command: npm start
    logging: {driver: json-file}
    labels: [a=b]
    init: true
    tty: true
    stop_signal: SIGINT
    x-mine: 1
x-more: [1]
version: "3.8"
"""
    assert project.notes(text) == {}


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("services:\n  web:\n    comand: a", "compose.yaml:3: unknown field comand; did you mean command?"),
        ("servces:\n  web: {}", "compose.yaml:1: unknown field servces; did you mean services?"),
        ("services:\n  web:\n  \tcommand: a", "compose.yaml:3: this is not YAML: "),
        ("services:\n  web: {command: npm start, depends_on: [dbb]}\n  db: {command: node}",
         "compose.yaml:2: web depends on the unknown service dbb; did you mean db?"),
        ("services:\n  web:\n    image: corp/secret:1", "compose.yaml:3: web: no local program can replace "),
        ("services:\n  web:\n    command: ruby x.rb", "compose.yaml:3: web runs ruby, which is not on"),
        ("services:\n  web:\n    command: npm start\n    ports: [a]", "compose.yaml:4: 'a' is not a whole"),
        ("services:\n  web:\n    command: ${X:?set it}", "compose.yaml:3: the variable X is not set: set it"),
        ("services:\n  web:\n    command: node\n    env_file: a.env", "compose.yaml:4: no such file: a.env"),
        ("services:\n  web: {command: node}\n  web: {command: npm}",
         "compose.yaml:3: web is a duplicate key (first in line 2)"),
        ("services:\n  db:\n    image: postgres", "compose.yaml:3: PostgreSQL needs a password"),
        ("services:\n  db:\n    image: mongo", "compose.yaml:3: db: mongod is not on this machine"),
        ("services:\n  a: {command: node, profiles: [x, y]}",
         "compose.yaml:2: every service has a profile: say which to start, as in COMPOSE_PROFILES=x,y"),
        ("a: &a [*a]", "compose.yaml:1: the alias *a contains itself"),
        ("", "compose.yaml:1: the file must hold a mapping with services"),
    ],
)  # fmt: skip
def test_a_complaint_names_the_line_and_what_would_do(project, text: str, complaint: str) -> None:
    assert project.refused(text or "\n").startswith(complaint)


def test_a_service_that_cannot_run_can_be_replaced_or_left_out(project) -> None:
    text = """services:
  web: {command: npm start, depends_on: [auth]}
  auth: {image: corp/auth, environment: {MODE: test}}
  metrics: {image: corp/metrics}
"""
    complaint = project.refused(text)
    assert "polyarch.yaml" in complaint
    assert "metrics" in complaint
    project.file(
        "polyarch.yaml", "services:\n  auth: node auth.js\n  metrics: null\nfront: web\nask: GET /\n"
    )
    description = project.read(text)
    assert [(s.name, s.command) for s in description.services] == [
        ("web", ("npm", "start")),
        ("auth", ("node", "auth.js")),
    ]
    assert description.services[1].environment["MODE"] == "test"
    assert (description.front, description.ask) == ("web", ("GET /",))


def test_polyarch_yaml_can_stand_alone(project) -> None:
    description = project.read(
        "services:\n  web: {command: cd web && npm start}\n  api: node api.js\noutside: [example.com:443]\n",
        "polyarch.yaml",
    )
    assert [s.command for s in description.services] == [
        ("/bin/sh", "-c", "cd web && npm start"),
        ("node", "api.js"),
    ]
    assert description.outside == ("example.com:443",)


def test_override_files_are_merged_as_compose_does(project) -> None:
    project.file(
        "compose.override.yaml",
        """services:
  web:
    command: node b.js
    environment: {B: 3, C: 4}
    ports: !override ["9000:9000"]
    expose: [1]
""",
    )
    (web,) = project.read(
        "services:\n  web: {command: node a.js, environment: [A=1, B=2], ports: ['80:80'], expose: [2]}"
    ).services
    assert web.command == ("node", "b.js")
    assert web.environment.items() >= {"A": "1", "B": "3", "C": "4"}.items()
    assert web.ports == (9000, 2, 1)


def test_anchors_extends_and_include(project) -> None:
    project.file(
        "more/base.yaml",
        "services:\n  base: {command: node x.js, volumes: ['./data:/data'], environment: {A: 1}}",
    )
    project.file("more/data/file")
    project.file("other/compose.yaml", "services:\n  other: {command: '${NODE}'}")
    project.file("other/.env", "NODE=node\n")
    description = project.read("""
include: [other/compose.yaml]
x-common: &common
  restart: always
  environment: {B: 2}
services:
  web:
    <<: *common
    extends: {file: more/base.yaml, service: base}
  copy:
    extends: web
""")
    services = {service.name: service for service in description.services}
    assert sorted(services) == ["copy", "other", "web"]
    for name in "web", "copy":
        assert services[name].restarts
        assert services[name].environment.items() >= {"A": "1", "B": "2"}.items()
        assert services[name].volumes == (Volume(source=str(project.folder / "more/data"), target="/data"),)
    assert services["other"].command == ("node",)


def test_a_service_that_extends_itself_is_refused(project) -> None:
    assert "extends itself" in project.refused("services:\n  a: {extends: b}\n  b: {extends: a}")


def test_services_with_a_profile_run_when_it_is_asked_for_or_when_they_are_needed(project) -> None:
    text = """services:
  web: {command: npm start, depends_on: [cache]}
  cache: {command: node, profiles: [dev]}
  admin: {command: node, profiles: [tools]}
"""
    assert [s.name for s in project.read(text).services] == ["web", "cache"]
    assert [s.name for s in project.read(text, COMPOSE_PROFILES="tools").services] == [
        "web",
        "cache",
        "admin",
    ]
    assert "COMPOSE_PROFILES=tools" in project.notes(text)[4]


def test_variables_come_from_the_user_then_from_env_files(project) -> None:
    project.file(".env", "A=file\nB=file\n")
    project.file("web.env", "C='$A'\nD=\"$A\\n\"\nE=1 # one\n")
    web = project.service(
        """
command: node
env_file: [web.env, {path: missing.env, required: false}]
environment: {A: "${A}", B: "${B}", E: 2, F: }
""",
        A="user",
        F="mine",
    )
    assert (
        web.environment.items()
        >= {"A": "user", "B": "file", "C": "$A", "D": "user\n", "E": "2", "F": "mine"}.items()
    )


def test_numbers_without_quotes_are_written_as_compose_writes_them(project) -> None:
    web = project.service(
        "command: node\nenvironment: {V: 1.10, Q: '1.10', N: no, T: true, Z: 007}\nports: [22:22]"
    )
    assert web.environment.items() >= {"V": "1.1", "Q": "1.10", "N": "no", "T": "true", "Z": "7"}.items()
    assert web.ports == (22,)


def test_a_health_check_has_a_command_and_times(project) -> None:
    web = project.service(
        "command: node\n"
        "healthcheck: {test: [CMD-SHELL, curl localhost || exit 1], timeout: 1m30s, start_period: 2m}"
    )
    assert web.health == Health(
        command=("/bin/sh", "-c", "curl localhost || exit 1"), interval=1.0, timeout=90.0
    )
    assert web.start_seconds == 150
    assert project.service("command: node\nhealthcheck: {test: curl x, disable: true}").health is None


def test_volumes_in_every_form(project) -> None:
    project.file("src/app.js")
    project.file("key", "x")
    (web,) = project.read("""
services:
  web:
    command: node /app/app.js --key /run/secrets/key
    working_dir: /app
    volumes:
      - ./src:/app:ro
      - /app/node_modules
      - cache:/cache
      - {type: tmpfs, target: /fast}
    tmpfs: /tmp/x
    secrets: [key]
secrets: {key: {file: ./key}}
volumes: {cache: }
""").services
    source = str(project.folder / "src")
    assert web.folder == "/app"
    assert web.volumes == (
        Volume(source=source, target="/app", read_only=True),
        Volume(source="", target="/cache", name="cache"),
        Volume(source="", target="/fast", tmpfs=True),
        Volume(source=str(project.folder / "key"), target="/run/secrets/key", read_only=True),
        Volume(source="", target="/tmp/x", tmpfs=True),
    )


def test_other_names_of_a_service(project) -> None:
    db, web = project.read("""
services:
  db: {command: node, container_name: shop-db, hostname: h, networks: {back: {aliases: [sql]}}}
  web: {command: node, links: ["db:database"]}
networks: {back: }
""").services
    assert db.aliases == ("shop-db", "h", "sql", "database")
    assert web.needs == {"db": "started"}


def test_a_task_that_others_wait_for_completes(project) -> None:
    migrate, web = project.read("""
services:
  migrate: {command: node migrate.js}
  web: {command: node, depends_on: {migrate: {condition: service_completed_successfully}}}
""").services
    assert migrate.completes
    assert not web.completes


def test_a_projects_own_programs_come_first(project) -> None:
    for name in ".venv/bin/gunicorn", "node_modules/.bin/next":
        project.file(name, "#!/bin/sh\n").chmod(0o755)
    web = project.service("command: next start")
    first, second, *_ = web.environment["PATH"].split(":")
    assert (first, second) == (f"{project.folder}/.venv/bin", f"{project.folder}/node_modules/.bin")


def test_files_are_recognized_without_being_executed(project) -> None:
    project.file("stack.yaml", "# ours\nservices:\n  web: {}\n")
    project.file("other.yaml", "kind: Deployment\nspec:\n  services: 1\n")
    project.file("compose.py", "raise SystemExit\nservices:\n")
    yes = [
        "compose.yaml",
        "docker-compose.prod.yml",
        "Procfile",
        "Procfile.dev",
        "polyarch.yaml",
        "stack.yaml",
    ]
    assert [
        name for name in [*yes, "other.yaml", "compose.py", "raft"] if is_system_file(project.folder / name)
    ] == yes


@pytest.mark.parametrize(("image", "said"), [("node:20", ""), ("node:22-alpine", "Node.js 20"), ("node", "")])
def test_another_major_version_of_node_is_worth_a_line(project, image, said):
    header = project.folder.parent / "include" / "node" / "node_version.h"
    header.parent.mkdir(parents=True)
    header.write_text("#define NODE_MAJOR_VERSION 20\n")
    notes = project.notes(f"services: {{web: {{image: '{image}', command: node server.js}}}}")
    assert notes == ({1: f"{image}: web runs with {said}, which is on this machine"} if said else {})


def test_a_service_called_client_is_told_apart_from_those_who_ask(project) -> None:
    found = project.read("""
services:
  client: {command: npm start, ports: ["3000:3000"]}
  tests: {command: npm test, depends_on: [client]}
""")
    client, tests = found.services
    assert (client.name, client.aliases, list(tests.needs)) == ("client-service", ("client",), [client.name])
    assert found.notes[-1].text == "client: reports and --fault call it client-service"


def test_what_polyarch_has_exported_runs_with_the_python_that_runs_polyarch(project) -> None:
    service = project.service("command: python3 -m polyarch.runtimes.local.deployed server-0")
    assert service.environment["PATH"].startswith(os.path.dirname(sys.executable) + os.pathsep)
    other = project.service("command: python3 -m polyarch_of_mine")
    assert not other.environment["PATH"].startswith(os.path.dirname(sys.executable) + os.pathsep)


@pytest.mark.parametrize(("tag", "used"), [("image: mine", "mine:latest"), ("restart: always", "shop-web")])
def test_a_worker_with_the_image_of_a_sibling_keeps_its_folder_and_is_no_front(project, tag, used) -> None:
    project.file("web/Dockerfile", DOCKERFILE)
    project.file("web/main.py")
    description = project.read(f"""
services:
  worker: {{image: "{used}", command: python3 main.py, ports: ["8001:8000"], depends_on: [web]}}
  web: {{build: ./web, {tag}, ports: ["8000:8000"]}}
""")
    worker = description.services[0]
    assert (worker.folder, worker.environment["MODE"]) == ("/code", "production")
    assert front_of(description) == "web"


@pytest.mark.parametrize("fields", ["expose: [1-60000]", "ports: [1-600], expose: [601-1001]"])
def test_the_limit_on_ports_counts_those_in_ranges(project, fields):
    assert "too many ports: the limit is 1000" in project.refused(
        f"services: {{a: {{command: node, {fields}}}}}"
    )
    assert len(project.service("command: node\nexpose: [1-1000, 1-60000/udp]").ports) == 1000
