"""``polyarch export``: checks whether an architecture can be deployed, and determines its resource
requests."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path

from polyarch.core import Architecture, Dns, System
from polyarch.deploy.architectures import Manifests, Target, asked_for
from polyarch.deploy.services import OwnManifests
from polyarch.diagnosis.diagnose import Diagnosis
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.run import BlastRadius, Comparison, Environment, RunRecord, environment, load
from polyarch.experiment.settings.paths import check_folder, check_readable
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.readers.compose_merge import overrides_of
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.local.deployed import GATEWAY, PORTS


class Exported(ResultRecord, frozen=True, kw_only=True):
    """The written files, and the measurements behind them."""

    architecture: str
    to: Target
    folder: str
    files: tuple[str, ...]
    """Files in that folder, excluding those of the image."""
    start: tuple[str, ...]
    """The commands that start it."""
    requests: dict[str, dict[str, str]]
    """By role: its ``cpu`` and ``memory`` requests."""
    measured: str
    """The source of these figures."""
    tolerates: dict[str, bool]
    """By role: whether all kinds of operation continued while one of its processes was down."""
    notes: tuple[str, ...] = ()
    """Steps that remain to be done by hand."""
    environment: Environment

    @property
    def exit_code(self) -> int:
        """Always 0: the files were written."""
        return 0


def check_exportable(architecture: Architecture, name: str) -> System:
    """The architecture's system; ``BadUse`` if it cannot run without a session."""
    system = architecture.system()
    components = [role.component for role in system.roles.values() if role.component is not None]
    parts = {type(component).__name__ for component in components} - set(PORTS)
    if any(getattr(component, "sync_interval", None) is not None for component in components):
        raise BadUse(f"{name} cannot be exported: the public image of NATS has no setting for when to sync")
    if parts:
        raise BadUse(f"{name} cannot be exported: it needs {' and '.join(sorted(parts))}, "
                     "and only nodes, PostgreSQL and NATS can be")  # fmt: skip
    if any(role.pooled for role in system.roles.values()):
        raise BadUse(f"{name} cannot be exported: it starts and stops processes itself")
    if any(isinstance(node, Dns) for role in system.roles.values() for node in role.nodes):
        raise BadUse(f"{name} cannot be exported: its name servers answer on this machine only")
    for role in system.roles:
        if not role.replace("-", "").isalnum() or role != role.lower() or role == GATEWAY:
            raise BadUse(f"{name} cannot be exported: its role {role} cannot be the name of a host")
    return system


def requests_of(run: RunRecord, system: System) -> dict[str, dict[str, str]]:
    """Resources that each role's processes used under a live load: processor time of the busiest one, in
    thousandths of a core, and memory of the largest one."""
    if run.memory_mb is None or not run.processes:
        raise BadUse(f"that run was on {run.runtime}, which measures no memory: make one with --on local")
    names = {**{role: role for role in system.roles}, GATEWAY: "client"}
    memory = run.memory_by_role_mb
    if missing := [name for name in names.values() if name not in memory]:
        raise BadUse(f"that run did not measure the memory of {missing[0]}: use one in which all roles run")
    shares = {role: run.utilisation.get(name, {}).get("cores", 0.0) for role, name in names.items()}
    return {
        role: asked_for(share * run.environment.cpus, memory[names[role]]) for role, share in shares.items()
    }


def tolerance(cards: Sequence[BlastRadius]) -> dict[str, bool]:
    """By role, whether the system continued to work without one of its processes."""
    return {card.role: not card.single_point_of_failure for card in cards if card.way == "crash"}


def folder_for(output: str | Path | None, name: str, to: Target, force: bool) -> Path:
    """The output folder; ``BadUse`` if files would be replaced."""
    if to not in ("compose", "kubernetes"):
        raise BadUse(f"--to takes compose or kubernetes, not {to!r}")
    folder = Path(output or f"{name}-{to}")
    check_folder("--output", folder)
    if not force and folder.exists() and any(folder.iterdir()):
        raise BadUse(f"{folder} is not empty: --force replaces files in it")
    return folder


class OwnPlan:
    """The export of a user's own system."""

    def __init__(self, asked: Question, to: Target, output: str | Path | None, measured: str | Path | None,
                 force: bool) -> None:  # fmt: skip
        """``BadUse`` if it cannot be exported."""
        assert isinstance(asked.architecture, OwnSystem)
        self.file = Path(asked.architecture.file)
        if self.file.suffix not in (".yaml", ".yml"):
            raise BadUse(f"{asked.called} cannot be exported: only a Compose file names images")
        if asked.architecture.setup != "as-is":
            raise BadUse("--setup cannot be exported: change the Compose file, and export that")
        self.description = asked.architecture.description
        self.to = to
        self.name = re.sub("[^a-z0-9-]", "", self.file.absolute().parent.name.lower()).strip("-") or "system"
        self.folder = folder_for(output, self.name, to, force)
        self.found: Diagnosis | None = None
        self.measured = "while each service was killed on this machine"
        if measured is not None:
            check_readable(measured, "--from ")
            self.found = load(Path(measured), Diagnosis)
            theirs = sorted(part.name for part in self.found.parts)
            ours = sorted(service.name for service in self.description.services if not service.completes)
            if theirs != ours:
                raise BadUse(f"{measured} is about the services {', '.join(theirs)}, not {', '.join(ours)}")
            self.measured = f"in {measured}"

    def write(self, found: Diagnosis) -> Exported:
        """Write the files; ``found``: the system's resource needs, and its tolerance of failures."""
        made = OwnManifests(self.description, self.name, found, os.environ)
        files = made.files(self.to)
        for file, content in files.items():
            write_file(self.folder / file, content, private=file == "secret.yaml")
        named = (self.file, *overrides_of(self.file), self.folder / "measured.yaml")  # -f hides overrides
        start: tuple[str, ...] = (f"docker compose -f {' -f '.join(map(str, named))} up --build",)
        if self.to == "kubernetes":
            start = (*made.builds, f"kubectl apply -f {self.folder}")
        return Exported(
            architecture=self.file.name,
            to=self.to,
            folder=str(self.folder),
            files=tuple(files),
            start=start,
            requests=made.requests,
            measured=self.measured,
            tolerates=tolerance(found.failures),
            notes=tuple(made.notes),
            environment=environment(),
        )


class Plan:
    """An export that is possible, and the measurements for it."""

    def __init__(
        self, asked: Question, to: Target, output: str | Path | None, measured: str | Path | None, force: bool
    ) -> None:
        """``BadUse`` if it cannot be exported."""
        self.asked = asked
        self.to = to
        self.name = type(asked.architecture).name
        self.system = check_exportable(asked.architecture, self.name)
        self.folder = folder_for(output, self.name, to, force)
        self.run: RunRecord | None = None
        """A live run, if there is one."""
        self.killed: Sequence[BlastRadius] | None = None if asked.job.kills else ()
        """The effects of killing its processes, if known."""
        self.measured = "in a run of 3 s on this machine"
        if measured is not None:
            self._read(Path(measured))
            self.measured = f"in {measured}"

    def _read(self, file: Path) -> None:
        check_readable(file, "--from ")
        runs: tuple[RunRecord, ...]
        try:
            runs = (load(file, RunRecord),)
        except ValueError:
            comparison = load(file, Comparison)
            runs = comparison.runs
            killed = [card for card in comparison.blast_radius if card.architecture == self.name]
            self.killed = killed or self.killed
        self.run = next((run for run in runs if run.architecture == self.name), None)
        if self.run is None:
            raise BadUse(f"{file} is about {', '.join(run.architecture for run in runs)}, not {self.name}")
        requests_of(self.run, self.system)

    def write(self, run: RunRecord) -> Exported:
        """Write the files; ``run``: a live run, which determines the resource requests."""
        requests, tolerates = requests_of(run, self.system), tolerance(self.killed or ())
        made = Manifests(self.asked.architecture, self.asked.job, self.name, requests, tolerates)
        files = made.files(self.to)
        for file, content in files.items():
            write_file(self.folder / file, content, private=file == made.secret[self.to])
        start = {
            "compose": (f"docker compose -f {self.folder}/compose.yaml up --build",),
            "kubernetes": (
                f"docker build -t {made.name} {self.folder}/image",
                f"kubectl apply -f {self.folder}",
            ),
        }
        return Exported(
            architecture=self.name,
            to=self.to,
            folder=str(self.folder),
            files=tuple(file for file in files if not file.startswith("image/")),
            start=start[self.to],
            requests=requests,
            measured=self.measured,
            tolerates=tolerates,
            notes=(
                "messages between nodes are authenticated, but not encrypted: keep their network private",
            ),
            environment=environment(),
        )
