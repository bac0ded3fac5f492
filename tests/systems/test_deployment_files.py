"""What ``polyarch export`` writes passes independent validators, and runs again."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.core import Architecture
from polyarch.experiment import catalogue
from polyarch.experiment.settings import resolve
from polyarch.report.deploy.architectures import Manifests, Target
from polyarch.report.deploy.plan import check_exportable

pytestmark = pytest.mark.systems

COMPOSE_SPEC = """
import sys, compose_spec
for file in sys.argv[1:]:
    print(file)
    compose_spec.PyCompose.from_yaml(open(file).read()).validate()
"""
VALIDATORS: dict[Target, list[str]] = {
    "compose": ["python", "-c", COMPOSE_SPEC],
    "kubernetes": ["kubernetes-validate", "--strict"],
}


def exported(kind: type[Architecture], to: Target, folder: Path) -> bool:
    """Write its files, unless it cannot be exported."""
    architecture = kind()
    try:
        system = check_exportable(architecture, kind.name)
    except ValueError:
        return False
    requests = {role: {"cpu": "50m", "memory": "30M"} for role in [*system.roles, "api"]}
    tolerates = dict.fromkeys(system.roles, True)
    made = Manifests(architecture, resolve.job_of(kind).make({}), kind.name, requests, tolerates)
    (folder / f"{kind.name}.yaml").write_text(str(made.files(to)[f"{to}.yaml"]))
    return True


def validate(to: Target, *files: Path) -> None:
    done = subprocess.run([*VALIDATORS[to], *files], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("to", VALIDATORS)
@pytest.mark.further
def test_the_files_of_every_architecture_are_valid(to: Target, tmp_path: Path) -> None:
    written = [kind for kind in catalogue.architectures().values() if exported(kind, to, tmp_path)]
    assert len(written) > 40
    validate(to, *tmp_path.iterdir())


@pytest.mark.further
def test_an_exported_shop_is_valid_and_runs_again(tmp_path: Path) -> None:
    made = pa.export("three_tier", "shop", output=tmp_path)
    assert made.requests["data"]["memory"] != made.requests["front"]["memory"]
    validate("compose", tmp_path / "compose.yaml")
    run = pa.run(tmp_path / "compose.yaml", front="front-0", ask="GET /products", duration=1)
    assert (run.lost, run.operations.expected_refusals, run.exit_code) == (0, 0, 0), run


@pytest.mark.parametrize("project", ["orders"], indirect=True)
@pytest.mark.further
def test_the_files_of_an_own_system_are_valid(project: Path, tmp_path: Path) -> None:
    file, record = project / "compose.yaml", tmp_path / "record.json"
    pa.run(file, quick=True).save(record)
    for to in VALIDATORS:
        pa.export(file, to=to, output=tmp_path / to, measured=record)
        validate(to, *(tmp_path / to).glob("*.yaml"))
