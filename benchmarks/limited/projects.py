"""Small applications with one kind of limit each."""

import json
import os
import shutil
import sys
from pathlib import Path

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
    return folder / "compose.yaml"
