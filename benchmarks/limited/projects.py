"""Small applications with one kind of limit each, and released ones with their users' visits."""

import json
import os
import shutil
import sys
from pathlib import Path

import yaml

HERE = Path(__file__).resolve().parent
RELEASED = ("kinto", "wordpress", "gitea", "oscar")
"""The model was developed with the first two, and without the others."""
CORES = len(os.sched_getaffinity(0))
PROJECTS = {
    "workers": ("workers=3 calls=1 wait=10", "wait=30", ("web", "workers", 3)),
    "pool": ("workers=12 pool=3 calls=1 wait=10", "wait=40", ("web", "pool", 3)),
    "lock": ("pool=8 calls=1 rows=1", None, ("db", "lock", 1)),
    "dependency": ("calls=1", "workers=2 wait=40", ("back", "dependency", 2)),
    "thread": ("compute=10 calls=1", "wait=2", ("web", "thread", 1)),
    "cores": (f"compute=10 calls=1 forks={2 * CORES}", "wait=2", ("web", "cores", CORES)),
}
"""The arguments of web and of back (None: PostgreSQL), and the service, kind and slots of the limit."""
DATABASE = {
    "image": "postgres:17",
    "environment": {"POSTGRES_HOST_AUTH_METHOD": "trust"},
    "healthcheck": {"test": "pg_isready -h 127.0.0.1 -U postgres", "interval": "200ms", "retries": 300},
}


def released(name: str, folder: Path) -> Path:
    """Copy a project of ``make real``, add the files of its folder here, and return its Compose file."""
    shutil.copytree(HERE.parents[1] / "tests/real/projects" / name, folder)
    for addition in (HERE / name).iterdir():
        file = folder / addition.name
        before, added = file.read_text() if file.exists() else "", addition.read_text()
        if file.name == "polyarch.yaml":
            first, second = yaml.safe_load(before) or {}, yaml.safe_load(added)
            setup = first.get("setup", []) + second.get("setup", [])
            file.write_text(yaml.safe_dump(second | {"setup": setup}))
        else:
            file.write_text(before + added)
    return folder / "compose.yaml"


def written(name: str, folder: Path) -> Path:
    """Write a project, and return its Compose file."""

    def service(arguments: str) -> dict:
        command = [sys.executable, "service.py", *arguments.split()]
        return {"image": "python:3.11", "working_dir": "/app", "volumes": [".:/app"], "command": command}

    web, back, _ = PROJECTS[name]
    needs = ["back"] if back else {"db": {"condition": "service_healthy"}}
    services = {"web": {**service(f"8000 {web}"), "ports": ["8000:8000"], "depends_on": needs}}
    services |= {"back": {**service(f"9000 {back}"), "expose": ["9000"]}} if back else {"db": DATABASE}
    folder.mkdir(exist_ok=True)
    shutil.copy(Path(__file__).with_name("service.py"), folder)
    (folder / "compose.yaml").write_text(json.dumps({"services": services}, indent=2))
    (folder / "polyarch.yaml").write_text("ask: [GET /]\n")
    return folder / "compose.yaml"
