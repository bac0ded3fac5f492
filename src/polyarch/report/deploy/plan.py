"""``polyarch export``: checks whether an architecture can be deployed, and determines its resource
requests."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import ClassVar

from polyarch.choosing.applications.generated import Deployed
from polyarch.choosing.search.losses import tolerated
from polyarch.core import Architecture, Dns, Record, System
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.choice import Choice
from polyarch.experiment.results.environment import Environment, environment
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.outputs import NEW
from polyarch.experiment.results.run import BlastRadius, Comparison, RunRecord, load, loads
from polyarch.experiment.results.stored import DIAGNOSIS, RECORD, Format
from polyarch.experiment.settings.paths import check_folder, check_readable
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.readers.compose_merge import overrides_of
from polyarch.own_systems.system import OwnSystem
from polyarch.report.deploy import own_plan
from polyarch.report.deploy.architectures import Manifests, Target, asked_for
from polyarch.report.deploy.folder import check_export, write_export
from polyarch.report.deploy.in_git import ignoring, is_tracked
from polyarch.report.deploy.services import OwnManifests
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
    """The source of these figures; empty if they are the sizes that were chosen for a description."""
    tolerates: dict[str, bool]
    """By role: whether all kinds of operation continued while one of its processes was down."""
    notes: tuple[str, ...] = ()
    """Steps that remain to be done by hand."""
    machines: dict[str, tuple[int, int]] = {}
    """For the winner of ``choose``, by service: its containers, and the cores that the plan gives each."""
    environment: Environment

    @property
    def exit_code(self) -> int:
        """Always 0: the files were written."""
        return 0


class _AnyRecord(Record):
    """What tells the files of a run, a comparison and a choice apart."""

    stored_as: ClassVar[Format] = DIAGNOSIS
    """The newest of their formats."""
    runs: object = None
    runners_up: object = None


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
        hint = "; name another before the file, such as one_server" * hasattr(architecture, "generated_from")
        raise BadUse(f"{name} cannot be exported: it starts and stops processes itself{hint}")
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


def _chosen_requests(described: Deployed) -> dict[str, dict[str, str]]:
    """The cores and the memory of each role's machines.  The gateway has one thread, so it gets one core."""
    model, layout = described.arithmetic, described.layout
    cores = {tier.name: model.cores(layout, tier) for tier in layout.counts} | {GATEWAY: 1}
    return {role: asked_for(n, model.application.machine.memory_of(n) / 1e6) for role, n in cores.items()}


def tolerance(cards: Sequence[BlastRadius]) -> dict[str, bool]:
    """By role, whether the system continued to work without one of its processes."""
    return {
        card.role: not (card.single_point_of_failure or card.withheld or card.partly)
        for card in cards
        if card.way == "crash"
    }


def folder_for(output: str | Path | None, name: str, to: Target, force: bool) -> Path:
    """The output folder; ``BadUse`` if files would be replaced."""
    if to not in ("compose", "kubernetes"):
        raise BadUse(f"--to takes compose or kubernetes, not {to!r}")
    folder = Path(output or f"{name}-{to}")
    check_folder("--output", folder)
    if not force and folder.exists() and any(folder.iterdir()):
        raise BadUse(f"{folder} is not empty: --force replaces an earlier export in it")
    return folder


def _project_name(own: OwnSystem, called: str) -> str:
    """The name under which a user's own system is deployed; ``BadUse`` if it cannot be exported."""
    file = Path(own.file)
    if file.suffix not in (".yaml", ".yml"):
        raise BadUse(f"{called} cannot be exported: only a Compose file names images")
    if own.setup != "as-is":
        raise BadUse("--setup cannot be exported: change the Compose file, and export that")
    return re.sub("[^a-z0-9-]", "", file.absolute().parent.name.lower())[:52].strip("-") or "system"


def sandbox_of(file: str | Path) -> str:
    """Where the system of a saved diagnosis ran."""
    check_readable(file, "--from ")
    return "docker" if load(Path(file), Diagnosis).run.runtime == "docker" else "local"


def _read_diagnosis(file: str | Path, own: OwnSystem) -> Diagnosis:
    """A saved diagnosis; ``BadUse`` if it is about other services."""
    check_readable(file, "--from ")
    found = load(Path(file), Diagnosis)
    theirs = sorted(part.name for part in found.parts)
    ours = sorted(service.name for service in own.description.services if not service.completes)
    if theirs != ours:
        raise BadUse(f"{file} is about the services {', '.join(theirs)}, not {', '.join(ours)}")
    return found


def is_a_choice(file: str | Path) -> bool:
    """Whether a saved record is an answer of ``choose``."""
    check_readable(file, "--from ")
    return load(Path(file), _AnyRecord).runners_up is not None


def export_choice(
    own: OwnSystem, file: str | Path, to: Target, output: str | Path | None, force: bool
) -> Exported:
    """Write the winner in a saved answer of ``choose`` for the user's own system."""
    choice, name = load(Path(file), Choice), _project_name(own, own.file)
    if to != "compose":
        raise BadUse("the answer of choose can be exported only as a Compose file")
    if choice.best is None or not any(role.kind == "server" for role in choice.best.roles.values()):
        raise BadUse(f"{file} has no plan with servers: choose one for {own.file}")
    folder, overrides = folder_for(output, name, to, force), own.overrides.splitlines()
    made = own_plan.PlanManifests(own.description, own.front_service, name, choice, folder, overrides)
    files, source = made.files(), Path(own.file)
    write_export(folder, files)
    for database in (folder / name for name in made.data.files.values()):
        if not database.exists():  # an earlier rehearsal keeps its data, as in its volumes
            write_file(database, "", NEW)
            database.chmod(0o666)  # the container may run as any user
    words = ["docker", "compose", "-p", made.project]  # .env may name the user's own project
    for path in source, *overrides_of(source), *map(Path, overrides), folder / own_plan.FILE:
        words += ["-f", str(path)]
    return Exported(
        architecture=f"{source.name} as {choice.best.architecture}",
        to=to,
        folder=str(folder),
        files=tuple(files),
        start=(shlex.join([*words, "up", "--build"]),),
        requests={},
        machines={service: (role.machines, role.cores) for service, role in made.sizes.items()},
        measured="",
        tolerates={},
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
        self.own = asked.architecture if isinstance(asked.architecture, OwnSystem) else None
        """The user's own system, or None for an architecture of nodes."""
        self.run: RunRecord | Diagnosis | None = None
        """A live run, if there is one.  For the user's own system it is a diagnosis."""
        self.killed: Sequence[BlastRadius] | None = None if self.own is None and asked.job.kills else ()
        """The effects of killing its processes, or None if a simulation must still find them."""
        if self.own is None:
            self.name = type(asked.architecture).name
            self.system = check_exportable(asked.architecture, self.name)
            self.measured = "in a run of 3 s on this machine"
        else:
            self.name = _project_name(self.own, asked.called)
            where = "in its container" if self.own.engine else "on this machine"
            self.measured = f"while each service was killed {where}"
        self.folder = folder_for(output, self.name, to, force)
        names = ["measured.yaml"] if self.own and to == "compose" else [f"{to}.yaml", Manifests.secret[to]]
        if Manifests.secret[to] in names:
            names.append(".gitignore")
            if is_tracked(secret := self.folder / Manifests.secret[to]):
                raise BadUse(f"Git tracks {secret}, which would get secrets: untrack it first")
        check_export(self.folder, names if self.own else [*names, "image/Dockerfile", "image/system.json"])
        if measured is not None:
            self.run = self._read(Path(measured)) if self.own is None else _read_diagnosis(measured, self.own)
            self.measured = f"in {measured}"
        self.described = asked.architecture if isinstance(asked.architecture, Deployed) else None
        """The layout of a described application, whose sizes need no measurement."""
        if self.described is not None:
            self.measured, self.killed = "", self.killed or ()

    def _read(self, file: Path) -> RunRecord:
        check_readable(file, "--from ")
        runs: tuple[RunRecord, ...]
        data = RECORD.limit.json(file)
        if loads(data, _AnyRecord, name=str(file)).runs is None:
            runs = (loads(data, RunRecord, name=str(file)),)
        else:
            comparison = loads(data, Comparison, name=str(file))
            runs = comparison.runs
            killed = [card for card in comparison.blast_radius if card.architecture == self.name]
            self.killed = killed or self.killed
        found = next((run for run in runs if run.architecture == self.name), None)
        if found is None:
            raise BadUse(f"{file} is about {', '.join(run.architecture for run in runs)}, not {self.name}")
        requests_of(found, self.system)
        return found

    def _sized_roles(self) -> dict[str, int]:
        """The roles whose cores were chosen, with their number; a short run here cannot show that need."""
        architecture = self.asked.architecture
        given = vars(architecture).get("cores") if "cores" in architecture.parameters else None
        return {name: role.cores for name, role in self.system.roles.items() if role.cores == given}

    def write(self, run: RunRecord | Diagnosis | None) -> Exported:
        """Write the files; ``run``: a live run, which determines the resource requests."""
        made: Manifests | OwnManifests
        if isinstance(run, Diagnosis):
            assert self.own is not None
            overrides = self.own.overrides.splitlines()
            made = OwnManifests(self.own.description, self.name, run, os.environ, overrides)
            requests, tolerates = made.requests, made.tolerates
            source = Path(self.own.file)
            title, builds, notes = source.name, made.builds, made.notes  # `files` fills both lists
            # -f hides the default override file
            named = (source, *overrides_of(source), *overrides, self.folder / "measured.yaml")
            compose = " -f ".join(shlex.quote(str(file)) for file in named)
        else:
            tolerates, sized = tolerance(self.killed or ()), {}
            if self.described is not None:
                requests = _chosen_requests(self.described)
                tolerates = tolerates or tolerated(self.described.arithmetic, self.described.layout)
            else:
                assert run is not None
                requests, sized = requests_of(run, self.system), self._sized_roles()
                requests |= {role: {**requests[role], "cpu": f"{1000 * n}m"} for role, n in sized.items()}
            scalers = self.described.autoscalers if self.described else {}
            made = Manifests(self.asked.architecture, self.asked.job, self.name, requests, tolerates, scalers)
            title, builds = (
                self.name,
                [shlex.join(["docker", "build", "-t", made.name, f"{self.folder}/image"])],
            )
            notes = [
                "messages between nodes are authenticated, but not encrypted: keep their network private"
            ]
            if self.described is not None:
                notes.append("its nodes only use up the stated times: replace them with your own images")
            if scalers and self.to == "compose":
                notes.append("Compose has no autoscaler, so it runs all servers of the peak")
            elif scalers:
                notes.append(
                    "its autoscaler needs the metrics server, and saves money only if nodes scale too"
                )
            if sized:
                notes.append(
                    f"the cores of {', '.join(sized)} are requested as given, not as measured; "
                    "a process of nodes has one thread, so it uses only one of them"
                )
            compose = shlex.quote(f"{self.folder}/compose.yaml")
        files, secret = made.files(self.to), Manifests.secret[self.to]
        if secret in files:
            files = {".gitignore": ignoring([secret]), **files}
            notes.append(f"{self.folder / secret} holds secrets: Git ignores it, but docker build does not")
        write_export(self.folder, files, private=secret)
        start = {
            "compose": (f"docker compose -f {compose} up --build",),
            "kubernetes": (*builds, f"kubectl apply -f {shlex.quote(str(self.folder))}"),
        }
        return Exported(
            architecture=title,
            to=self.to,
            folder=str(self.folder),
            files=tuple(file for file in files if not file.startswith("image/")),
            start=start[self.to],
            requests=requests,
            measured=self.measured,
            tolerates=tolerates,
            notes=tuple(notes),
            environment=environment(),
        )
