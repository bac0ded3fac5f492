"""``choose`` and ``export`` are about production, so they leave out an override's development servers."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.outputs import INTERNAL
from polyarch.own_systems.readers.compose_merge import overrides_of
from polyarch.own_systems.readers.detect import is_compose_file
from polyarch.own_systems.readers.production import production_override
from polyarch.own_systems.requests.secrets import private_folder
from polyarch.own_systems.system import settled
from polyarch.report.figures import several


def for_production(target: str, parameters: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
    """The parameters of the system, and a note if they have changed.  The user's further files still win."""
    text, services = production_override(Path(target)) if is_compose_file(target) else ("", [])
    if not services:
        return dict(parameters), []
    file = os.path.relpath(private_folder(Path(target).parent) / "production.yaml")
    write_file(file, text, INTERNAL)
    overrides = f"{file}\n{settled(parameters, target).get('overrides', '')}".strip()
    note = (
        f"the development server that {overrides_of(Path(target))[0].name} starts for {several(services)} "
        f"is left out, by way of {file}"
    )
    return {**parameters, "overrides": overrides}, [note]
