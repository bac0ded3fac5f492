"""The project ``stores``: an application that saves notes in some store, with a bug and its twin."""

import contextlib
import json
import shutil
import socket
from pathlib import Path

from msgspec.structs import replace

import polyarch as pa
from polyarch.own_systems.description.model import UNKNOWN_STORE
from rewinding import running

PROJECT = Path(__file__).with_name("systems") / "projects/stores"


def project(folder, kind, url, store):
    """Returns the folder of a copy, in which the service ``store`` has this definition."""
    folder = shutil.copytree(PROJECT, folder / "notes")
    web = {
        "image": "python:3-slim",
        "working_dir": "/app",
        "command": "python3 app.py",
        "volumes": [".:/app:ro"],
        "environment": {"STORE": kind, "STORE_URL": url},
        "ports": ["8000"],
        "depends_on": ["store"],
    }
    model = {"services": {"web": web, "store": store}, "volumes": {"data": {}}}
    (folder / "compose.yaml").write_text(json.dumps(model))
    return folder


def check_bug_and_twin(folder, on, product):
    """A lost reply doubles the careless note, and the careful one is cleared."""
    tests = f"python3 {folder}/use.py careless careful"
    found = pa.break_(folder, on=on, tests=tests, fault_kinds=["mute"], workers=1)
    outcomes = {one.request: one.calls[-1].struck[0].outcome for one in found.calls.requests}
    assert outcomes == {"POST /careless": "twice", "POST /careful": "once"}, found.text()
    assert not found.calls.gaps, found.text()
    assert {part.name: part.what for part in found.parts} == {"web": "", "store": product}
    return found


def check_one_instance(folder, on):
    """A second instance of the store would die on its lock, or know no notes."""
    tests = f"python3 {folder}/use.py careful notes careful notes"
    found = pa.break_(folder, on=on, tests=tests, as_="replicas")
    assert [one.works for one in found.moves] == ["yes"], found.text()


def check_rewinding_the_ledger(folder, on, service):
    """It answers from its memory, and writes through a map, which leaves the time of its file as it is."""
    with running(folder, {"db": service}, on, volumes={"data": {}}) as system:
        services = system.stores.subject.services
        services["db"] = replace(services["db"], what=UNKNOWN_STORE)
        door = system.wait(system.sandbox.door("db", 8100))

        def ask(key=""):
            with contextlib.closing(socket.socket(socket.AF_UNIX)) as line:
                line.connect(door)
                head = f"Idempotency-Key: {key}\r\nContent-Length: 0\r\n\r\n"
                line.sendall(f"{'POST' if key else 'GET'} /notes HTTP/1.0\r\n{head}".encode())
                with line.makefile("rb") as answer:
                    return answer.read().partition(b"\r\n\r\n")[2]

        system.check_rewinding(ask, ["first", "second"], ask)


def check_lines_above_the_compose_file(folder, on, how):
    """The Compose file is in ``deploy``, and ``how`` says whether it mounts the code or builds it."""
    folder = project(folder, "redis", "redis://store:6379", {"image": "redis:7"})
    model = json.loads((folder / "compose.yaml").read_text())
    web = model["services"]["web"]
    web["volumes"] = ["..:/app:ro"]
    (folder / "deploy").mkdir()
    if how == "build":
        (folder / "deploy/Dockerfile").write_text("FROM python:3-slim\nCOPY app.py /app/\n")
        del web["image"], web["volumes"]
        web["build"] = {"context": "..", "dockerfile": "deploy/Dockerfile"}
    (folder / "compose.yaml").rename(file := folder / "deploy/compose.yaml").write_text(json.dumps(model))
    found = pa.break_(file, on=on, tests=f"python3 {folder}/use.py careless", fault_kinds=["mute"], workers=1)
    place = found.findings[0].locations[0]
    assert (place.file, place.function) == ("../app.py", "redis"), found.text()
