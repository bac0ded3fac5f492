"""Dockerfiles, and programs in place of images."""

from __future__ import annotations

import asyncio

import pytest

from polyarch.own_systems.description.model import Volume
from polyarch.own_systems.sandbox.local.obstacles import Obstacles
from polyarch.runtimes.component import ComponentError


def test_the_last_stage_counts_or_the_one_that_is_asked_for(project) -> None:
    project.file("server.js")
    project.file("Dockerfile", """
ARG VERSION=20
FROM node:${VERSION} AS development
WORKDIR /app
COPY server.js ./
CMD npm run dev
FROM development AS production
ENV MODE production
ENTRYPOINT ["node"]
CMD ["server.js"]
HEALTHCHECK --interval=5s --timeout=3s CMD curl localhost
""")  # fmt: skip
    last = project.service("build: .")
    assert last.command == ("node", "server.js")
    assert last.folder == "/app"
    assert last.environment["MODE"] == "production"
    assert last.health
    assert last.health.timeout == 3
    assert project.service("build: {context: ., target: development}").command == (
        "/bin/sh",
        "-c",
        "npm run dev",
    )
    assert project.service("build: .\ncommand: other.js").command == ("node", "other.js")
    assert project.service("build: .\nentrypoint: npm test").command == ("npm", "test")


def test_files_that_a_dockerfile_copies_elsewhere_are_found_there(project) -> None:
    project.file("backend/src/main.py")
    project.file("backend/start.sh", "#!/bin/sh\nexec python3 /srv/app/main.py\n")
    project.file("backend/Dockerfile", """
FROM python:3
COPY src /srv/app
COPY start.sh /start.sh
WORKDIR /srv/app
CMD ["/start.sh", "--config", "/srv/app/config.yaml"]
""")  # fmt: skip
    web = project.service("build: backend")
    source = project.folder / "backend"
    assert web.folder == "/srv/app"
    assert web.command == ("/bin/sh", "/start.sh", "--config", "/srv/app/config.yaml")
    assert {volume.target: volume.source for volume in web.volumes} == {
        "/srv/app": f"{source}/src",
        "/start.sh": f"{source}/start.sh",
    }


def test_what_must_be_built_first_is_named(project) -> None:
    project.file("Dockerfile", """
FROM golang:1.22 AS builder
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/root go build -o bin/server .
FROM scratch
COPY --from=builder /src/bin/server /server
CMD ["/server"]
""")  # fmt: skip
    text = "services:\n  web:\n    build: ."
    assert "needs" in (complaint := project.refused(text))
    assert "bin/server, which does not exist: run go build -o bin/server . (" in complaint
    project.file("bin/server").chmod(0o755)
    (web,) = project.read(text).services
    assert web.command == ("/server",)
    assert web.volumes == (Volume(source=str(project.folder / "bin/server"), target="/server"),)


@pytest.mark.parametrize("line", ["FROM python:3\nRUN pip install flask\nCMD python3 a.py"])
def test_packages_that_a_dockerfile_would_install_are_noted(project, line: str) -> None:
    project.file("Dockerfile", line)
    text = "services:\n  web:\n    build: ."
    assert "Dockerfile:2: pip install flask is not run" in project.notes(text)[0]
    project.file(".venv/bin/python3").chmod(0o755)
    assert 0 not in project.notes(text)


def test_nginx_gets_its_configuration_without_what_is_of_the_images_machine(project) -> None:
    project.file("site/index.html", "hello")
    project.file(
        "nginx.conf",
        "user nginx;\npid /run/nginx.pid;\nevents {}\n"
        "http { include conf.d/*.conf; access_log /var/log/nginx/a.log; "
        "server { listen 8080; root /usr/share/nginx/html; } }",
    )
    web = project.service("""
image: nginx:alpine
volumes: ["./site:/usr/share/nginx/html:ro", "./nginx.conf:/etc/nginx/nginx.conf"]
""")
    assert web.what == "nginx"
    assert web.command[-2:] == ("-g", "daemon off;")
    (prepare,) = web.prepare
    written = dict(zip(prepare[4::2], prepare[5::2], strict=True))
    assert "root /usr/share/nginx/html;" in written["nginx.conf"]
    assert "user nginx" not in written["nginx.conf"]
    assert "pid" not in written["nginx.conf"]
    assert "text/html html;" in written["mime.types"]
    assert 8080 in web.ports
    assert [volume.target for volume in web.volumes if not volume.source] == [
        "/etc/nginx",
        "/var/lib/nginx",
        "/var/log/nginx",
    ]


def test_templates_of_nginx_get_the_services_variables(project) -> None:
    project.file("t/default.conf.template", "server { listen ${PORT}; proxy_set_header Host $host; }")
    web = project.service("image: nginx\nenvironment: {PORT: 81}\nvolumes: ['./t:/etc/nginx/templates']")
    assert "server { listen 81; proxy_set_header Host $host; }" in web.prepare[0]


def test_postgresql_takes_its_settings_and_its_first_files_from_the_service(project) -> None:
    project.file("init/2.sql")
    project.file("init/1.sh")
    project.file("password", "geheim\n")
    (db,) = project.read("""
services:
  db:
    image: postgis/postgis:16-3.4
    command: -c max_connections=200
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD_FILE: /run/secrets/password}
    volumes: ["./init:/docker-entrypoint-initdb.d", "./data:/var/lib/postgresql/data"]
    secrets: [password]
secrets: {password: {file: password}}
""").services
    assert db.environment.items() >= {"POSTGRES_PASSWORD": "geheim", "POSTGRES_DB": "shop"}.items()
    assert db.command[-2:] == ("-c", "max_connections=200")
    assert db.prepare[0][4:] == (
        "/docker-entrypoint-initdb.d/1.sh",
        "/docker-entrypoint-initdb.d/2.sql",
    )
    (data,) = (volume for volume in db.volumes if volume.target == "/var/lib/postgresql/data")
    assert data.source == ""  # a database starts empty, and never writes into the user's data


def test_redis_keeps_the_users_settings_last_so_that_they_win(project) -> None:
    project.file("redis.conf", "port 6380\n")
    cache = project.service(
        "image: redis:7\ncommand: redis-server /etc/redis.conf --port 6381\n"
        "volumes: ['./redis.conf:/etc/redis.conf']"
    )
    assert cache.command[1] == "/etc/redis.conf"
    assert cache.command[-2:] == ("--port", "6381")
    assert cache.ports == (6381,)
    assert "--requirepass" in " ".join(
        project.service("image: redis\ncommand: sh -c 'redis-server --requirepass x'").command
    )


@pytest.mark.parametrize(
    ("given", "added"),
    [
        ("--replSet rs0", ("--dbpath=/data/db", "--bind_ip_all", "--nounixsocket")),
        ("--bind_ip_all", ("--dbpath=/data/db", "--nounixsocket")),
        ("--bind_ip localhost,db --dbpath /d --unixSocketPrefix /d", ()),
    ],
)
def test_mongod_gets_no_option_twice(project, monkeypatch, given, added) -> None:
    monkeypatch.setattr(
        "polyarch.own_systems.products.catalogue.mongodb.required", lambda path, name, advice: name
    )
    assert project.service(f"image: mongo\ncommand: mongod {given}").command == (
        "mongod", *added, *given.split(),
    )  # fmt: skip


def test_a_program_is_taken_from_the_machine_if_no_package_has_it(project) -> None:
    db = project.service(
        "image: mariadb:11\nenvironment: {MARIADB_ROOT_PASSWORD: it's, MARIADB_DATABASE: shop}"
    )
    assert (db.what, db.ports) == ("MySQL", (3306,))
    assert "CREATE DATABASE `shop`;" in db.prepare[0][4]
    assert r"IDENTIFIED BY 'it\'s'" in db.prepare[0][5]


def test_services_share_what_a_named_volume_begins_with(project) -> None:
    project.file("static/app.css")
    web, nginx = project.read("""
services:
  web: {command: node a.js, volumes: [".:/app", "static:/app/static"], working_dir: /app}
  nginx: {image: nginx, volumes: ["static:/usr/share/nginx/html:ro"]}
volumes: {static: }
""").services
    static = str(project.folder / "static")
    assert Volume(source=static, name="static", target="/app/static") in web.volumes
    assert (
        Volume(source=static, name="static", target="/usr/share/nginx/html", read_only=True) in nginx.volumes
    )


@pytest.mark.parametrize(
    ("image", "target", "said"),
    [
        ("mariadb", "/etc/mysql/conf.d/my.cnf", "are not applied: sql_mode, skip-name-resolve (line"),
        ("mongo", "/docker-entrypoint-initdb.d/users.js", "scripts are not run: users.js"),
        ("nats", "/etc/nats.conf", "NATS does not read /etc/nats.conf"),
    ],
)
def test_a_failed_start_says_what_was_left_out(project, monkeypatch, tmp_path, image, target, said):
    monkeypatch.setattr("polyarch.own_systems.products.catalogue.mongodb.required", lambda *_: "mongod")
    project.file("own", "[client]\nport=1\n[mysqld]\nsync_binlog=1\nsql_mode=ANSI\nskip-name-resolve\n")
    system = project.read(f"services: {{db: {{image: {image}, volumes: ['./own:{target}']}}}}")

    async def start():
        async with Obstacles(system, tmp_path).of("db"):
            raise ComponentError("db ended")

    with pytest.raises(ComponentError) as raised:
        asyncio.run(start())
    assert said in str(raised.value)


def test_nats_keeps_its_data_and_finds_its_settings_where_its_image_does(project):
    assert project.service("image: nats\ncommand: -js").command[1:] == ("-js", "-sd", "/tmp/nats")
    project.file("own", "jetstream { store_dir: /data }")
    mounted = project.service("image: nats\nvolumes: ['./own:/nats-server.conf']")
    assert mounted.command[1:] == ("--config", "/nats-server.conf")
