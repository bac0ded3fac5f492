"""Situations in which a verdict is easily wrong, as small systems."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest
import yaml

import polyarch as pa

pytestmark = [
    pytest.mark.systems,
    pytest.mark.usefixtures("without_lines"),
    pytest.mark.parametrize("project", ["situations"], indirect=True),
]

REDIS = {"image": "redis:7"}
DURABLE = {**REDIS, "command": "redis-server --appendonly yes", "volumes": ["/data"]}


@pytest.fixture
def only_whole_parts(monkeypatch):
    """These programs also lose or repeat work at single calls, which test_bugs_between_calls.py covers."""
    monkeypatch.setattr("polyarch.diagnosis.checks.writes.kinds.faults.aims", lambda *_: [])


def program(command, **more):
    return {
        "image": "python:3-slim",
        "working_dir": "/app",
        "volumes": [".:/app"],
        "command": command,
        **more,
    }


WEB = program("python3 web.py", ports=["8000:8000"])


def run(project: Path, services, **options):
    (project / "compose.yaml").write_text(yaml.safe_dump({"services": services}, sort_keys=False))
    return pa.run(project / "compose.yaml", **{"on": "local", "quick": True, **options})


def kinds(found):
    return [(one.kind, one.part, one.cause) for one in found.findings]


def test_a_store_that_no_request_reaches_is_never_fine(project):
    site = project / "web.py"  # the redirect leads to a form, instead of logging the user in
    site.write_text(
        site.read_text().replace('"enter":', '"enter":\n        return 200, "<input type=password>"')
    )
    found = run(project, {"web": WEB, "store": REDIS}, ask=["GET /", "GET /shelf", "GET /api"], parts="store")
    assert {part.name: part.exercised for part in found.parts} == {"web": True, "store": False}
    assert [asked.no_verdict for asked in found.proof.asked] == [
        "",
        "it always gets 302: redirected to /enter",
        "it always gets 404: not found",
    ]
    assert found.exit_code == 3
    assert "Redis was not exercised" in found.text()
    assert "notice nothing" not in found.text()


@pytest.mark.further
def test_a_guessed_request_that_is_redirected_is_followed(project):
    (project / "web.py").write_text(
        "from kit import redis, serve\n"
        "away = 302, '', ('location', '/home')\n"
        "serve(lambda _, path, __: (200, redis('PING')) if path == '/home' else away)"
    )
    found = run(project, {"web": WEB, "store": REDIS}, parts="store")
    assert [(one.request, bool(one.no_verdict)) for one in found.proof.asked] == [("GET /", False)]
    assert kinds(found) == [("down", "store", "single")]


CACHING = """
import contextlib
from kit import redis, serve

def answer(method, path, _):
    if method == "GET":
        found = redis("GET", path, at=("cache", 6379)) or redis("GET", path)
        return (200, path) if found else (404, "unknown")
    with contextlib.suppress(OSError):
        redis("SET", path, 1)
    return 201, redis("SET", path, 1, at=("cache", 6379))

serve(answer)
"""


@pytest.mark.further
def test_a_cache_does_not_hide_writes_that_the_store_has_missed(project):
    (project / "web.py").write_text(CACHING)
    services = {"web": WEB, "cache": REDIS, "store": DURABLE}
    found = run(project, services, ask="POST /{unique} => GET /{unique}", parts="cache,store")
    assert (found.findings[0].kind, found.exit_code) == ("lost", 1)
    by_totals, by_read_backs = (one for one in found.findings if one.kind == "lost")
    assert (by_totals.part, by_totals.cause) == ("store", "totals")
    assert "--parts cache,store " in by_read_backs.command


RETRYING = """
import contextlib, urllib.request
from kit import serve

def answer(*_):
    for _ in range(3):
        with contextlib.suppress(OSError):
            return 200, urllib.request.urlopen("http://bank:8000/", b"1").read().decode()
    return 502, "no answer"

serve(answer)
"""


def test_a_retried_write_is_found_without_any_audit(project):
    (project / "shop.py").write_text(RETRYING)
    services = {
        "web": program("python3 shop.py", ports=["8000:8000"]),
        "bank": program("python3 web.py", expose=["8000"]),
    }
    found = run(project, services, ask="POST /pay", parts="bank", quick=False, fault_kinds="mute")
    assert kinds(found) == [
        ("twice", "bank", "outside-retry"),
        ("down", "bank", "single"),
        ("risk", "bank", "retry"),
    ]
    assert "web sent POST / to bank" in found.findings[2].evidence


FRAGILE = """
import time
from kit import redis, serve

busy, broken = [], []

def answer(*_):
    broken.extend(busy)  # two requests at once ruin it for good
    ruined = bool(broken)
    busy.append(1)
    time.sleep(0.012)
    busy.pop()
    return (500, "out of sync") if ruined else (200, redis("PING"))

serve(answer)
"""


def test_no_fault_is_blamed_for_a_system_that_fails_by_itself(project):
    (project / "web.py").write_text(FRAGILE)
    found = run(project, {"web": WEB, "store": REDIS}, ask="GET /", rate=200)
    assert (found.findings, found.failures, found.exit_code) == ((), (), 3)
    assert found.undecided[0].endswith("requests fail without any fault, so no part was broken")


@pytest.mark.further
def test_a_counter_that_starts_again_is_lost_and_the_remedy_is_tried(project, tmp_path):
    services, fix = {"web": WEB, "store": REDIS}, tmp_path / "fix.yaml"
    found = run(project, services, ask="GET /count", parts="store", save_fix=fix)
    assert kinds(found) == [
        ("lost", "store", "no-append-only-file"),
        ("down", "store", "single"),
        ("risk", "store", "no-volume"),
    ]
    assert "sold" in found.sentences[0]
    assert found.exit_code == 1
    assert [one.kind for one in found.fix.after] == ["down"]
    assert [one.advice.rpartition("(")[2] for one in found.findings[:2]] == [
        "Tried: the finding is gone.)",
        "Not tried.)",
    ]
    assert yaml.safe_load(fix.read_text())["services"]["store"]["command"] == "redis-server --appendonly yes"


@pytest.mark.parametrize("copied", [False, True], ids=["mounted", "copied"])
@pytest.mark.usefixtures("only_whole_parts")
@pytest.mark.further
def test_a_proxy_that_prolongs_an_outage_gets_a_shorter_fail_timeout(project, copied):
    site = (
        "upstream site { server web1:8000; server web2:8000; }\n"
        "server { listen 80; location / { proxy_pass http://site; proxy_next_upstream error http_503; } }\n"
    )
    (project / "site.conf").write_text(site)
    (project / "Dockerfile").write_text("FROM nginx\nCOPY site.conf /etc/nginx/conf.d/default.conf\n")
    mounted = {"image": "nginx", "volumes": ["./site.conf:/etc/nginx/conf.d/default.conf:ro"]}
    proxy = {**({"build": "."} if copied else mounted), "ports": ["80:80"], "depends_on": ["web1", "web2"]}
    web = program("python3 web.py", expose=["8000"])
    services = {"proxy": proxy, "web1": web, "web2": web, "store": DURABLE}
    found = run(project, services, ask="GET /count", parts="store", save_fix=project / "fix.yaml")
    assert kinds(found)[0] == ("down", "store", "fail-timeout")
    assert found.findings[0].advice.endswith("(Tried: the outage no longer outlasts the fault.)")
    assert (project / "site.conf").read_text() == site
    assert yaml.safe_load((project / "fix.yaml").read_text())["services"]["proxy"]["volumes"] == [
        "./fix.proxy.conf.d.default.conf:/etc/nginx/conf.d/default.conf:ro"
    ]
    assert "web2:8000 fail_timeout=1s;" in (project / "fix.proxy.conf.d.default.conf").read_text()


@pytest.mark.further
def test_rows_of_an_unlogged_table_are_lost(project):
    tables = "CREATE UNLOGGED TABLE carts AS SELECT generate_series(1, 3); CREATE TABLE orders AS SELECT 1;"
    (project / "tables.sql").write_text(tables)
    database = {
        "image": "postgres:17",
        "environment": {"POSTGRES_PASSWORD": "example"},
        "volumes": ["./tables.sql:/docker-entrypoint-initdb.d/tables.sql:ro"],
    }
    found = run(project, {"web": WEB, "db": database}, ask="GET /", parts="db")
    assert kinds(found) == [("lost", "db", "unlogged-table"), ("risk", "db", "no-volume")]
    assert found.findings[0].evidence.endswith("carts has 0 of 3 rows.")


@pytest.mark.usefixtures("only_whole_parts")
def test_lost_jobs_fail_the_run_whatever_a_dashboard_says(project, tmp_path):
    dashboard = program("python3 -m http.server 5555", ports=["5555:5555"], depends_on=["web"])
    services = {"flower": dashboard, "web": WEB, "worker": program("python3 worker.py"), "store": REDIS}
    ask, junit = "POST /jobs/{unique} => GET /jobs/{unique}", tmp_path / "junit.xml"
    found = run(project, services, ask=ask, parts="store", junit=junit)
    assert (found.front, found.exit_code, found.proof.indirect) == ("web", 1, {"worker": "store"})
    assert kinds(found)[:2] == [
        ("lost", "store", "no-append-only-file"),
        ("stuck", "store", "no-restart-policy"),
    ]
    assert 0 < found.failures[0].consequences.lost <= found.writes_checked
    assert "are lost" in ElementTree.parse(junit).find("*/testcase[@name='crash']/failure").get("message")


@pytest.mark.usefixtures("only_whole_parts")
@pytest.mark.further
def test_a_worker_that_runs_on_without_working_is_stuck(project):
    services = {"web": WEB, "worker": program("python3 worker.py sulk"), "store": DURABLE}
    found = run(project, services, ask="POST /jobs/{unique}", parts="store", expect="stuck=0")
    assert kinds(found)[0] == ("stuck", "store", "no-reconnect")
    assert "in jobs" in found.findings[0].evidence
    assert found.exit_code == 1


@pytest.mark.further
def test_losing_the_sessions_is_new_against_a_baseline_that_kept_them(project, tmp_path):
    options, baseline = {"ask": ["POST /enter", "GET /shelf"], "parts": "store"}, tmp_path / "baseline.json"
    run(project, {"web": WEB, "store": DURABLE}, **options).save(baseline)
    found = run(project, {"web": WEB, "store": REDIS}, baseline=baseline, **options)
    assert [one.kind for one in found.findings if one.new] == ["lost"]
    assert found.proof.asked[1].statuses.keys() == {"200"}
    assert found.exit_code == 1


@pytest.mark.skipif(not shutil.which("etcd"), reason="needs etcd")
@pytest.mark.further
def test_no_member_of_a_cluster_is_a_single_point_of_failure(project):
    peers = ",".join(f"{name}=http://{name}:2380" for name in "abc")
    command = (
        "etcd --name {0} --data-dir /state --initial-cluster {1} --listen-peer-urls http://0.0.0.0:2380 "
        "--initial-advertise-peer-urls http://{0}:2380 --listen-client-urls http://0.0.0.0:2379 "
        "--advertise-client-urls http://{0}:2379"
    )
    member = {"image": "etcd", "ports": ["2379"], "volumes": ["/state"]}
    services = {name: {**member, "command": command.format(name, peers)} for name in "abc"}
    found = run(project, services, ask='POST /v3/kv/put {"key": "{unique}", "value": "eA=="}')
    assert [(card.role, card.single_point_of_failure) for card in found.failures] == [
        (n, False) for n in "abc"
    ]
    assert all(part.exercised for part in found.parts)
    assert {part.what for part in found.parts} == {"store"}  # so its files are not rewound while it runs
    assert not any(request.calls for request in found.calls.requests)  # the members only talk to each other


@pytest.mark.further
def test_a_failover_loses_what_the_old_master_confirmed(project):
    """The paused master is replaced, wakes up, and answers the writes that were waiting."""
    (project / "sentinel.conf").write_text(
        "sentinel resolve-hostnames yes\nsentinel announce-hostnames yes\n"
        "sentinel monitor main store 6379 1\n"
        "sentinel down-after-milliseconds main 1000\nsentinel failover-timeout main 2000\n"
    )
    sentinel = program("redis-server sentinel.conf --sentinel --protected-mode no", depends_on=["replica"])
    follows = "redis-server --replicaof store 6379 --replica-announce-ip replica"
    replica = {**REDIS, "command": follows, "depends_on": ["store"]}
    services = {"web": WEB, "store": REDIS, "replica": replica, "sentinel": sentinel}
    ask = "POST /notes/{unique} => GET /notes/{unique}"
    found = run(project, services, ask=ask, parts="store", quick=False, fault_kinds="pause")
    assert kinds(found)[0] == ("lost", "store", "replication"), found
    assert found.exit_code == 1


LOCUST = """
from locust import HttpUser, constant, task

class Buyer(HttpUser):
    wait_time = constant(0.1)

    @task
    def buy(self):
        self.client.get("/count")
"""
PYTEST = """
import os, time, urllib.request

def test_buying():
    for _ in range(20):
        urllib.request.urlopen(os.environ["POLYARCH_URL"] + "/count")
        time.sleep(0.05)
"""


@pytest.mark.parametrize(
    ("script", "command"),
    [
        (LOCUST, "locust --headless -u 2 -r 2 -H $POLYARCH_URL -f {}"),
        (
            PYTEST,
            f"{sys.executable} -m pytest -q -p no:polyarch -p no:cacheprovider --rootdir {{0.parent}} {{0}}",
        ),
    ],
    ids=["locust", "pytest"],
)
@pytest.mark.further
def test_the_users_own_tool_sends_the_requests(project, tmp_path, script, command):
    (file := tmp_path / "test_users.py").write_text(script)
    found = run(project, {"web": WEB, "store": REDIS}, tests=command.format(file), parts="store")
    assert [(asked.request, asked.reaches) for asked in found.proof.asked] == [
        ("GET /count", ("web", "store"))
    ]
    assert [one.kind for one in found.findings] == ["lost", "down", "risk"]
