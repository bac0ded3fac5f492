"""Where a project may keep the password of its store."""

import pytest

from polyarch.own_systems.description.model import Service, Volume
from polyarch.own_systems.products.adapter import Layout
from polyarch.own_systems.products.catalogue import postgresql
from polyarch.own_systems.products.configuration import logins
from polyarch.own_systems.products.known import STORES


def store(command, variables, files):
    volumes = tuple(Volume(source="", target=path, content=text) for path, text in files.items())
    return Service(name="db", command=tuple(command), folder="/data", environment=variables, volumes=volumes)


@pytest.mark.parametrize(
    ("command", "variables", "files"),
    [
        (["redis-server", "--requirepass", "a b"], {}, {}),
        (["sh", "-c", 'redis-server --requirepass "${WORD}"'], {"WORD": "a b"}, {}),
        (["sh", "-c", 'redis-server --requirepass "$(cat /word)"'], {}, {"/word": "a b\n"}),
        (["start"], {}, {"/run/secrets/db": "a b\r\n"}),
        (["start"], {"REDIS_PASSWORD_FILE": "/word"}, {"/word": "a b\n"}),
        (["start"], {"REDIS_ARGS": "--requirepass 'a b'"}, {}),
        (["start"], {"URL": "redis://:a%20b@db:6379", "OTHER": "redis://:no@db.example.com"}, {}),
        (["redis-server", "r.conf"], {}, {"/data/r.conf": '# requirepass no\nrequirepass "a b"'}),
        (["/start.sh"], {}, {"/start.sh": "redis-server /r.conf", "/r.conf": "requirepass 'a b'"}),
    ],
)
def test_the_password_of_redis_is_found(command, variables, files):
    db = store(command, variables, files)
    found = logins(STORES["Redis"].accounts, db, [db])
    assert (("", "a b") in found, ("", "no") in found, found[-1]) == (True, False, ("", ""))


def test_user_password_and_database_may_come_from_files():
    names = ("USER", "PASSWORD", "DB")
    db = store(
        ["postgres"], {f"POSTGRES_{n}_FILE": f"/{n}" for n in names}, {f"/{n}": f"{n}\n" for n in names}
    )
    assert logins(STORES["PostgreSQL"].accounts, db, [db])[0] == ("USER", "PASSWORD")
    found = postgresql.settings(Layout({"db": db}, {"db": ()}, ["db"], []))
    assert (found["login"], found["passwords"]) == ({"user": "USER", "database": "DB"}, ["PASSWORD"])


@pytest.mark.parametrize(
    ("product", "variables", "first"),
    [
        ("MySQL", {"MARIADB_ALLOW_EMPTY_ROOT_PASSWORD": "1"}, ("root", "")),
        ("MySQL", {"MYSQL_ALLOW_EMPTY_PASSWORD": "yes"}, ("root", "")),
        ("MySQL", {"MYSQL_ALLOW_EMPTY_PASSWORD": "yes", "MYSQL_ROOT_PASSWORD": "top"}, ("root", "top")),
        ("MySQL", {"MARIADB_ROOT_USER": "boss", "MARIADB_ROOT_PASSWORD": "top"}, ("boss", "top")),
        ("MySQL", {"MYSQL_RANDOM_ROOT_PASSWORD": "yes"}, ("app", "secret")),
        ("PostgreSQL", {"POSTGRESQL_POSTGRES_PASSWORD": "top"}, ("postgres", "top")),
        ("PostgreSQL", {"POSTGRES_HOST_AUTH_METHOD": "trust", "POSTGRES_USER": "boss"}, ("boss", "")),
        ("PostgreSQL", {}, ("app", "secret")),
    ],
)
def test_the_administrator_is_tried_before_the_applications_user(product, variables, first):
    users = {"MYSQL_USER": "app", "POSTGRESQL_USERNAME": "app"}
    passwords = {"MYSQL_PASSWORD": "secret", "POSTGRESQL_PASSWORD": "secret"}
    db = store(["start"], users | passwords | variables, {})
    assert logins(STORES[product].accounts, db, [db])[0] == first
