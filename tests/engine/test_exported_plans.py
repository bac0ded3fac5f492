"""``export`` of the winner of ``choose`` for the user's own application."""

from pathlib import Path

import pytest
import yaml
from exported_plans import surviving_choice
from msgspec.structs import replace

import polyarch as pa

pytestmark = pytest.mark.docker

COMPOSE = """
services:
  web:
    image: notes:1
    container_name: notes
    command: serve --token hunter2hunter2
    environment: {DATABASE_URL: "postgres://clerk:${PASSWORD}@db/notes"}
    ports: ["127.0.0.1:8080:8000", "5678:5678"]
    networks: [inner]
  worker: {image: "notes:1", command: work}
  db:
    image: postgres:17
    environment: {POSTGRES_USER: clerk, POSTGRES_PASSWORD: "${PASSWORD}"}
    volumes: ["data:/var/lib/postgresql/data"]
    networks: [inner]
volumes: {data: {}}
networks: {inner: {}}
"""


@pytest.fixture
def export(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path(".env").write_text("PASSWORD=correct-horse-17\n")

    def run(text=COMPOSE, choice=None, **options):
        Path("compose.yaml").write_text(text)
        (choice or surviving_choice()).save("plan.json")
        return pa.export("compose.yaml", measured="plan.json", **{"output": "out", **options})

    return run


def test_the_plan_has_a_balancer_replicas_and_a_standby_but_no_secret(export):
    made = export()
    text = Path("out/plan.yaml").read_text()
    services = yaml.safe_load(text.replace("!reset []", "reset").replace("!override", ""))["services"]
    assert services["web"] == {
        "deploy": {"replicas": 2}, "container_name": "reset", "ports": "reset",
        "networks": {"inner": {"aliases": ["notes"]}},
    }  # fmt: skip
    assert services["worker"] == {"deploy": {"replicas": 2}}
    [port] = services["web-balancer"]["ports"]
    assert (port["host_ip"], int(port["published"]), port["target"]) == ("127.0.0.1", 8080, 8000)
    assert services["db-standby"]["networks"] == ["inner"]
    assert services["web-balancer"]["networks"] == ["inner", "plan-entrance"]
    assert "data:" not in str(services["db-standby"]["volumes"])
    everything = made.text() + "".join(file.read_text() for file in Path("out").iterdir())
    assert "correct-horse" not in everything
    assert "hunter2" not in everything
    assert any("nothing promotes the standby" in note for note in made.notes)


def test_force_replaces_only_what_an_export_has_written(export):
    export()
    export(force=True)
    Path("plan.yaml").write_text("mine")
    with pytest.raises(pa.BadUse, match="not an export that Polyarch wrote"):
        export(output=".", force=True)
    assert Path("plan.yaml").read_text() == "mine"
    assert not Path("balancer.sh").exists()


@pytest.mark.parametrize(
    ("old", "new", "note"),
    [
        ('"data:', '"./rows:', "starts without the contents of ./rows"),
        ("postgres:17", "mariadb:11", "db gets no standby"),
    ],
)
def test_it_says_where_the_file_is_not_the_plan(export, old, new, note):
    Path("rows").mkdir()
    assert not any(note in said for said in export().notes)
    assert any(note in said for said in export(COMPOSE.replace(old, new), output="other").notes)


def test_a_service_that_polyarch_leaves_out_does_not_start_if_it_could_reach_real_data(export):
    Path("polyarch.yaml").write_text("services: {worker: null}")
    made = export(COMPOSE.replace("command: work", "network_mode: host"))
    assert "worker does not start, because it uses the host's network" in made.notes
    assert "  worker:\n    deploy:\n      replicas: 0\n" in Path("out/plan.yaml").read_text()


def test_an_obstacle_comes_first(export):
    made = export(choice=replace(surviving_choice(), obstacles=("logins live in one process",)))
    assert made.notes[0] == "first this must change: logins live in one process"


@pytest.mark.parametrize(
    ("given", "error"),
    [
        ({"to": "kubernetes"}, "only as a Compose file"),
        ({"text": COMPOSE.replace("worker:", "db-standby:")}, "has a db-standby already"),
        ({"text": COMPOSE.replace("command: work", "network_mode: 'service:db'")}, "cannot have replicas"),
        ({"text": COMPOSE.replace("command: work", "network_mode: host")}, "could reach your real data"),
        ({"text": COMPOSE.replace("command: work", "volumes_from: ['container:db']")}, "remove that field"),
    ],
)
def test_what_cannot_be_exported_writes_nothing(export, given, error):
    with pytest.raises(pa.BadUse, match=error):
        export(**given)
    assert not Path("out").exists()
