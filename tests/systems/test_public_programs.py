"""Programs from the registries, without a change: what breaks them, and what their requests cost."""

from __future__ import annotations

import json
import sqlite3
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from examined import Examined

Examine = Callable[..., Examined]
pytestmark = pytest.mark.systems


@pytest.mark.further
def test_datasette(project: Path, examine: Examine):
    with sqlite3.connect(project / "shop.db") as base:
        base.execute("CREATE TABLE products (id INTEGER PRIMARY KEY, name TEXT)")
        base.executemany("INSERT INTO products (name) VALUES (?)", [("tea",), ("cup",)])
    base.close()
    (project / "Procfile").write_text("web: datasette shop.db --host 0.0.0.0 --port $PORT\n")
    seen = examine("Procfile", "--ask", "GET /shop/products.json?_shape=array", "--quick")
    assert (seen.single_points, seen.round_trips) == ({"web"}, [1])


@pytest.mark.further
def test_httpbin_as_a_command(examine: Examine):
    command = ("gunicorn", "httpbin:app", "--workers", "2", "--bind", "127.0.0.1:8000")
    seen = examine("--", *command, code=3, explores=True)
    assert [*seen.found.unjudged] == ["POST /post"]  # its form changes nothing
    assert seen.round_trips[0] == 1
    assert seen.found.lost == 0


@pytest.mark.parametrize("server", ["python manage.py runserver 8000", "gunicorn mysite.wsgi -b :8000"])
@pytest.mark.further
def test_a_new_django_project(project: Path, examine: Examine, server: str):
    subprocess.run(["django-admin", "startproject", "mysite", project], check=True)
    (project / "Procfile").write_text(f"web: {server}\n")
    seen = examine("Procfile", "--ask", "GET /", "--quick")
    assert (seen.single_points, seen.round_trips) == ({"web"}, [1])


@pytest.mark.further
def test_json_server(project: Path, examine: Examine):
    (project / "db.json").write_text(json.dumps({"posts": [{"id": 1, "title": "one"}]}))
    (project / "Procfile").write_text("api: json-server --host 0.0.0.0 --port 3000 db.json\n")
    asked = "--ask", "GET /posts/1", "--ask", 'POST /posts {"title": "{word}"}'
    seen = examine("Procfile", *asked, "--quick", code=3)
    assert [*seen.found.unjudged] == ["POST /posts"]
    assert (seen.single_points, seen.round_trips) == ({"api"}, [1, 1])


@pytest.mark.further
@pytest.mark.parametrize("project", ["queue"], indirect=True)
def test_an_rq_worker_can_be_away_but_redis_cannot(examine: Examine):
    seen = examine("compose.yaml", "--ask", "POST /jobs/{1-9}", "--quick", code=1)
    assert seen.single_points == {"web", "redis"}
    assert any(step.startswith("redis ") for step in seen.steps)


@pytest.mark.parametrize("project", ["nodes"], indirect=True)
@pytest.mark.further
def test_nginx_survives_one_of_two_node_servers(examine: Examine):
    seen = examine("compose.yaml", "--quick", code=1)  # Redis loses the count
    assert seen.single_points == {"proxy", "redis"}
    assert seen.round_trips == [3, 3]  # it answers /admin/ as well
    assert "redis INCR hits" in seen.steps
    assert "Redis" in " ".join(seen.found.sentences)


@pytest.mark.parametrize("project", ["tutorial"], indirect=True)
@pytest.mark.further
def test_three_services_on_ports_that_are_written_in_the_code(examine: Examine):
    """All ways to break them: users of slow services wait, and no failure is left out."""
    seen = examine("Procfile", "--ask", "GET /order/1/1")
    assert seen.single_points == {"shop", "users", "products"}
    assert seen.round_trips == [3]
    assert len(seen.found.failures) == 15
    assert "shop opens a new connection to users for every call; it could keep one" in (
        seen.found.requests[0].hints
    )
    muted = next(card for card in seen.found.failures if (card.role, card.way) == ("users", "mute"))
    assert muted.lost + muted.unknown > 0


@pytest.mark.parametrize("project", ["orders"], indirect=True)
@pytest.mark.further
def test_orders_in_postgresql_survive_a_kill(examine: Examine):
    seen = examine("compose.yaml", "--quick")
    assert seen.single_points == {"api", "db"}
    assert any(step.startswith("db INSERT INTO orders") for step in seen.steps)
    assert [verdict.holds for verdict in seen.found.run.verdicts[:2]] == [True, True]


@pytest.mark.parametrize("project", ["prices"], indirect=True)
def test_calls_of_grpc_are_named_and_counted(examine: Examine):
    seen = examine("Procfile", "--ask", "GET /price/{1-9}", "--quick", code=3)
    assert seen.single_points == {"web", "prices"}
    (call,) = (call for call in seen.found.requests[0].calls if call.target == "prices")
    assert (call.what, call.count) == ("shop.Prices/Get", 1)


@pytest.mark.parametrize("project", ["prices"], indirect=True)
def test_a_front_that_speaks_grpc_is_named(examine: Examine):
    seen = examine("Procfile", "--front", "prices", "--ask", "GET /", "--quick", code=1)
    assert "speaks only gRPC or HTTP/2" in " ".join(seen.text.split())


@pytest.mark.parametrize("project", ["echo"], indirect=True)
@pytest.mark.further
def test_a_websocket_behind_a_page(examine: Examine):
    seen = examine("Procfile", "--ask", "GET /say/{word}", "--quick", code=3)
    assert seen.single_points == {"web", "echo"}
    assert "echo GET /echo" in seen.steps
