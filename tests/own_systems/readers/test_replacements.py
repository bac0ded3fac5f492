"""The programs that ``polyarch.yaml`` names in place of images, or beside them."""

import pytest

from polyarch.core import System
from polyarch.own_systems.description.model import front_of, is_dashboard, omissions, ports_on_localhost
from polyarch.own_systems.sandbox.spares import programs_in
from polyarch.own_systems.system import OwnSystem


def test_a_mail_catcher_is_none_of_the_users_programs(project):
    project.file("polyarch.yaml", "services: {inbox: node smtp.js}")
    found = project.read("""
services:
  inbox: {image: axllent/mailpit, ports: ["8025:8025"]}
  shop: {command: node shop.js, ports: ["80:80"], depends_on: [inbox]}
""")
    assert [(one.what, is_dashboard(one)) for one in found.services] == [("Mailpit", True), ("", False)]
    assert (front_of(found), programs_in(found, "shop")) == ("shop", ["shop"])


@pytest.mark.parametrize(
    ("fields", "path"),
    [
        ("image: shop, volumes: ['.:/app', 'files:/app/uploads']", "uploads"),
        ("image: shop, working_dir: /no/app, volumes: ['files:/no/app/uploads']", "uploads"),
        ("build: web, volumes: ['files:/app/uploads']", "web/uploads"),
    ],
)
def test_a_command_that_starts_in_the_project_finds_its_mounts(project, fields, path):
    project.file("web/Dockerfile", "FROM node\nWORKDIR /app\nCOPY . .")
    project.file("web/shop.js")
    project.file("polyarch.yaml", "services: {web: node web/shop.js}")
    (web,) = project.read(f"services: {{web: {{{fields}}}}}\nvolumes: {{files: }}").services
    assert web.folder == str(project.folder)
    assert {one.target: one.name for one in web.volumes}[str(project.folder / path)] == "files"


def test_a_mount_that_a_command_may_miss_is_named(project):
    project.file("polyarch.yaml", "services: {web: node shop.js}")
    text = "volumes: {files: }\nservices: {web: {image: shop, volumes: ['files:/srv/uploads']%s}}"
    assert "finds the volume files only at /srv/uploads" in omissions(project.read(text % ""))
    assert omissions(project.read(text % ", environment: {UPLOADS: /srv/uploads}")) == ""


@pytest.mark.parametrize("image", ["redis:7", "bitnami/redis", "dragonflydb/dragonfly"])
def test_a_replaced_store_is_still_one_and_starts_in_its_volume(project, image):
    project.file("polyarch.yaml", "services: {db: redis-server --appendonly yes}")
    text = f"services: {{db: {{image: {image}, volumes: ['data:/data']}}, web: {{command: node}}}}"
    db, _ = project.read(f"{text}\nvolumes: {{data: }}").services
    assert (db.what, db.folder) == ("Redis", "/data")


STORES = """
services:
  db: {image: postgres, environment: {POSTGRES_PASSWORD: x}, ports: ["5433:5432"]}
  other: {image: postgres, environment: {POSTGRES_PASSWORD: x}, ports: ["5432:5432"]}
  adminer: {image: adminer, ports: ["8080:8080"]}
"""


def test_a_file_with_only_stores_says_what_is_missing(project):
    file = str(project.file("compose.yaml", STORES))
    with pytest.raises(ValueError, match=r"has stores, but no application: .* services: {app: npm start}"):
        OwnSystem(file=file).build(System())


def test_one_line_adds_the_application_with_its_localhost_addresses(project):
    project.file("polyarch.yaml", "services: {app: npm start}")
    found = project.read(STORES)
    services = {service.name: service for service in found.services}
    assert (front_of(found), services["app"].needs) == ("app", {"db": "healthy", "other": "healthy"})
    assert ports_on_localhost([("db", 5432), ("other", 5432), ("app", 3000)], services) == {
        ("db", 5433): 5432,
        ("other", 5432): 5432,
        ("app", 3000): 3000,
    }


def test_the_added_application_is_awaited_until_it_listens(project):
    project.file("polyarch.yaml", "front: app\nservices: {app: npm start, jobs: node jobs.js}")
    services = {service.name: service for service in project.read(STORES).services}
    assert (services["app"].declares_ports, services["jobs"].declares_ports) == (True, False)
