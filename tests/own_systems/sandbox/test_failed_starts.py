"""Services that do not start, and those that only seem not to."""

from __future__ import annotations

import asyncio
import sys
from typing import Any

import pytest
from labs import Here, ask, script, service
from msgspec.structs import replace

from polyarch.core.listing import items_of
from polyarch.own_systems.description.model import Health, Volume
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.runtimes.component import ComponentError

pytestmark = pytest.mark.local

FAILS = (sys.executable, "-S", "-c", "raise SystemExit('ERROR: syntax error at tabel')")


def at(line: int, ports: bool = False) -> dict[str, Any]:
    return {"places": {"": f"compose.yaml:{line}"} | ({"ports": f"compose.yaml:{line + 1}"} if ports else {})}


async def start_all(lab: Lab) -> dict[str, Any]:
    names = [one.name for one in lab.description.services]
    results = await asyncio.gather(*(lab.start(f"{name}-0") for name in names), return_exceptions=True)
    return dict(zip(names, results, strict=True))


@pytest.mark.slow
def test_every_obstacle_is_listed_and_log_files_are_kept(here: Here, tmp_path) -> None:
    quiet = (
        "open('/data/web.log', 'w').write('FatalError: too old'); open('/tmp/b.log', 'w'); print('welcome')"
    )
    lab = here.open(
        "obstacles",
        service("fine", 80),
        service("db", 81, prepare=(FAILS,), restarts=True, **at(10)),
        script("quiet", quiet, volumes=(Volume(source="", target="/data"),), **at(20, ports=True)),
        script("deaf", "import time; time.sleep(99)", start_seconds=1, **at(30, ports=True)),
        script("looping", "sys.exit('\\x1b]0;no')", restarts=True, **at(40)),
        service("after", 82, needs={"db": "healthy"}, **at(50)),
        service("later", 83, needs={"after": "healthy"}, **at(60)),
        logs=str(tmp_path),
    )
    results = here.run(start_all(lab))
    here.run(lab.close())
    assert results.pop("fine").ports == (80,)
    (message,) = set(map(str, results.values()))
    assert message.startswith(f"compose.yaml does not start (the logs are in {tmp_path}):")
    assert items_of(message) == [
        "compose.yaml:10: db could not be prepared (ERROR: syntax error at tabel): see db-0.log",
        "compose.yaml:20: quiet ended with status 0 (FatalError: too old): see quiet-0-files/web.log",
        "compose.yaml:31: deaf listens on no port after 1 s (it printed nothing): see deaf-0.log",
        "compose.yaml:40: looping keeps exiting (\\x1b]0;no): see looping-0.log",
    ]
    assert sorted(path.name for path in (tmp_path / "quiet-0-files").iterdir()) == ["tmp_b.log", "web.log"]


@pytest.mark.usefixtures("namespaces")
def test_tasks_unopened_ports_and_fixed_addresses(here: Here) -> None:
    shared = (Volume(source="", name="shared", target="/shared"),)
    count = "open('/shared/runs', 'a').write('x')"
    lab = here.open(
        "started",
        service("web", 80, volumes=shared),
        service("store", 81, host="10.77.5.10", addresses=("10.77.5.10",), **at(5, ports=True)),
        script("seed", count, restarts=True, on_failure=0, volumes=shared),
        replace(service("half", 82, **at(9, ports=True)), ports=(82, 83)),
    )
    results = here.run(start_all(lab))
    assert [name for name, started in results.items() if started.completed] == ["seed"]
    assert lab.limits[1:] == ("compose.yaml:10: half does not listen on port 83",)
    web = here.run(lab.door("web"))
    assert here.run(ask(web, "/ask/10.77.5.10:81/")) == here.run(ask(web, "/ask/store:81/")) == "store"
    assert here.run(ask(web, "/file/shared/runs")) == "x"
    assert here.run(lab.ended()) == []
    here.run(lab.close())


@pytest.mark.slow
def test_a_front_that_waits_and_then_ends_is_reported_with_its_cause(here: Here, tmp_path) -> None:
    waits = (
        "import os, time\nwhile not os.path.exists('/go/now'): time.sleep(0.05)\nsys.exit('KeyError: URL')"
    )
    go = (Volume(source="", name="go", target="/go"),)
    lab = here.open(
        "late",
        script("web", waits, volumes=go, health=Health(command=("true",), interval=0.1, timeout=30), **at(3)),
        script("trigger", "open('/go/now', 'w')", volumes=go),
        logs=str(tmp_path),
    )
    here.run(lab.start("web-0"))
    here.run(lab.start("trigger-0"))
    with pytest.raises(ComponentError, match=r"compose.yaml:3: web ended with status 1 \(KeyError: URL\)"):
        here.run(lab.door("web"))
    here.run(lab.close())


@pytest.mark.slow
@pytest.mark.usefixtures("namespaces")
def test_a_connected_worker_need_not_open_its_published_port(here: Here) -> None:
    waits = "import socket, time\nlink = socket.create_connection(('broker', 80))\ntime.sleep(99)"
    worker = script("worker", waits, needs={"broker": "healthy"}, start_seconds=4, **at(5, ports=True))
    lab = here.open("unused", service("broker", 80), replace(worker, ports=(81,), published=(81,)))
    assert here.run(start_all(lab))["worker"].ports == ()
    assert "compose.yaml:6: worker does not listen on port 81" in lab.limits
    here.run(lab.close())


@pytest.mark.slow
@pytest.mark.usefixtures("namespaces")
def test_a_service_that_still_computes_gets_more_time_to_open_its_port(here: Here) -> None:
    starts = (
        "import socket, time\nend = time.monotonic() + 7\nwhile time.monotonic() < end: pass\n"
        "door = socket.create_server(('', 81))\ntime.sleep(99)"
    )
    slow = script("slow", starts, start_seconds=5, **at(5, ports=True))
    lab = here.open("computing", replace(slow, ports=(81,), published=(81,)))
    assert here.run(start_all(lab))["slow"].ports == (81,)
    here.run(lab.close())


@pytest.mark.slow
@pytest.mark.parametrize(("restarts", "ending"), [(True, "keeps exiting"), (False, "ended with status 3")])
def test_a_server_whose_forked_worker_cannot_load_does_not_start(here: Here, tmp_path, restarts, ending):
    forks = """import os, socket, time
door = socket.create_server(('', 8123))
if not os.fork():
    while time.process_time() < 0.4: pass
    sys.exit('KeyError: SECRET_KEY')
os.wait()
door.close()
sys.exit(3)"""
    lab = here.open(f"forks-{restarts}", script("web", forks, restarts=restarts, **at(3)), logs=str(tmp_path))
    with pytest.raises(ComponentError, match=rf"compose.yaml:3: web {ending} \(KeyError: SECRET_KEY\)"):
        here.run(lab.start("web-0"))
    here.run(lab.close())


def test_a_program_that_has_crashed_under_a_file_watcher_does_not_start(here: Here, tmp_path):
    watcher = """import time
print('Error: no module')
print('[nodemon] app crashed - waiting for file changes before starting...', flush=True)
time.sleep(999)"""
    lab = here.open("watcher", script("web", watcher, **at(3)), logs=str(tmp_path))
    with pytest.raises(ComponentError, match=r"web has crashed, and waits for an edit \(Error: no module\)"):
        here.run(lab.start("web-0"))
    here.run(lab.close())


def test_a_script_that_waits_with_a_missing_program_does_not_start(here: Here, tmp_path):
    waits = "import os; os.system('while ! netkitten -z db 5432; do sleep 0.1; done')"
    lab = here.open("missing", script("web", waits, **at(3)), logs=str(tmp_path))
    with pytest.raises(ComponentError, match=r"web keeps calling netkitten \(it is not on this machine"):
        here.run(lab.start("web-0"))
    here.run(lab.close())
