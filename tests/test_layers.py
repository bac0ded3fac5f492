"""Imports point downwards only.  The table is the rule; a test names the line that breaks it."""

from __future__ import annotations

import ast
import functools
import graphlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from polyarch.moved import MOVED

SOURCE = Path(__file__).parent.parent / "src" / "polyarch"

EXPERIMENT = [
    f"experiment.{name}"
    for name in ("studies", "settings", "verify", "check", "workers", "trial", "recording", "load", "results")
]
"""Each of these packages imports only those after it."""

BELOW_EXPERIMENT = [
    "core",
    "jobs",
    "architectures",
    "checkers",
    "components.ledger",
    "course",
    "faults",
    "measure",
    "runtimes",
    "experiment.catalogue",
    "experiment.entry_points",
    "experiment.errors",
    "experiment.interrupts",
    "experiment.prescan",
]

MAY_IMPORT = {
    # L0: what a node author sees
    "core": ["core"],
    # L1: mechanisms and jobs; a job's model may be a checker, which knows nothing but values
    "checkers": ["core", "checkers"],
    "blocks": ["core", "blocks", "jobs"],
    "jobs": ["core", "jobs", "checkers"],
    "jobs.pay_per_use": ["core"],
    "blocks.ports": ["core", "blocks.ports"],
    "blocks.overlays.ring": ["jobs.lookup"],
    # L2: an architecture only declares the components that it wants; it may stand on another one (a feature
    # of an overlay: multicast, encryption)
    "architectures": ["core", "blocks", "jobs", "components.declared", "architectures"],
    "supervise": ["supervise"],
    "components": ["core", "blocks", "components", "supervise"],
    "measure": ["measure"],
    "faults": ["core", "faults"],
    "runtimes": [
        "core",
        "moved",
        "runtimes.base",
        "runtimes.loading",
        "runtimes.sim.session",
        "runtimes.local.session",
        "runtimes.cluster",
    ],
    "runtimes.sim": ["core", "runtimes.base", "runtimes.sim"],
    "runtimes.local": [
        "core",
        "runtimes.base",
        "runtimes.loading",
        "runtimes.hints",
        "runtimes.local",
        "components.base",
        "components.carrier",
        "measure",
        "supervise",
    ],
    "runtimes.cluster": [
        "core",
        "runtimes.base",
        "runtimes.loading",
        "runtimes.local",
        "runtimes.cluster",
        "components.base",
        "components.ledger",
        "components.call_faults",
        "own_systems",
        "supervise",
    ],
    # L2: users' own systems are architectures too, read from their files
    "own_systems": [
        "core",
        "jobs.pay_per_use",
        "components.base",
        "components.ledger",
        "components.call_faults",
        "components.protocols",
        "components.wires",
        "runtimes.base",
        "runtimes.loading",
        "runtimes.hints",
        "supervise",
        "own_systems",
    ],
    # Once it is measured, such a system is simulated as an application
    "own_systems.model": ["core", "jobs.workload", "applications", "own_systems"],
    "own_systems.system": [
        "core",
        "jobs.pay_per_use",
        "components.base",
        "experiment.results.profile",
        "runtimes.base",
        "supervise",
        "applications",
        "own_systems",
    ],
    # What learners write and read imports polyarch, as their own files do
    "course": ["", "jobs.workload"],
    # L3: the one path from a question to a result
    "experiment": BELOW_EXPERIMENT,
    **{name: [*EXPERIMENT[at:], *BELOW_EXPERIMENT] for at, name in enumerate(EXPERIMENT)},
    # Only the settings know that a target may be the user's own system
    "experiment.settings": [
        *EXPERIMENT[1:],
        *BELOW_EXPERIMENT,
        "applications",
        "own_systems.system",
        "own_systems.readers.detect",
    ],
    # Applications that are described in YAML, and the architectures that are generated for them
    "applications": [
        "core",
        "runtimes.sim.costs",
        "jobs",
        "blocks",
        "architectures",
        "components.declared",
        "components.simulated_queue",
        "own_systems.readers.located_yaml",
        "experiment.results.profile",
        "experiment.results.targets",
        "applications",
    ],
    "experiment.studies.application": [*EXPERIMENT, *BELOW_EXPERIMENT, "applications"],
    # Programs in other languages are an architecture, with jobs and a search of their own
    "foreign": ["core", "checkers", "jobs", "faults", "runtimes", "experiment", "foreign"],
    "stores": [
        "core",
        "faults",
        "checkers",
        "components.base",
        "supervise",
        "own_systems",
        "experiment",
        "stores",
    ],
    "diagnosis": [
        "core",
        "applications",
        "faults",
        "components.base",
        "components.ledger",
        "components.call_faults",
        "components.call_names",
        "measure",
        "own_systems",
        "runtimes",
        "experiment",
        "diagnosis",
    ],
    "traces": ["core", "applications", "components.protocols.names", "experiment.results", "traces"],
    "deploy": ["core", "own_systems", "runtimes", "experiment", "diagnosis", "deploy"],
    "laws": [
        "core",
        "blocks",
        "jobs",
        "architectures",
        "checkers",
        "measure",
        "runtimes",
        "experiment",
        "machines",
        "laws",
    ],
    "machines": ["core", "measure", "runtimes.local.usage", "supervise", "machines"],
    "__main__": ["cli", "compiled"],
    "compiled": [],
    "moved": ["moved"],
    "moved.adapters": [
        "core",
        "components.ledger",
        "diagnosis",
        "experiment.results",
        "experiment.trial",
        "own_systems",
        "blocks",
        "architectures",
        "moved.adapters",
    ],
    # L4
    "report": [
        "core",
        "checkers",
        "stores.records",
        "faults",
        "measure",
        "experiment",
        "diagnosis",
        "deploy",
        "foreign",
        "report",
    ],
    # L5
    "api": [
        "traces",
        "core",
        "applications",
        "faults",
        "stores",
        "runtimes.hints",
        "own_systems",
        "experiment",
        "diagnosis",
        "deploy",
        "foreign",
        "report",
        "api",
    ],
    # L6: evidence runs its comparisons through the API, as a user would
    "evidence": ["core", "runtimes.base", "experiment", "laws", "machines", "report", "api", "evidence"],
    # L7
    "cli": [
        "core",
        "faults",
        "laws",
        "runtimes",
        "experiment",
        "report",
        "api",
        "evidence",
        "cli",
        "machines",
    ],
}
"""Package (the longest name that fits counts): what it may import, with everything below it."""


def modules() -> Iterator[tuple[str, Path]]:
    for path in sorted(SOURCE.rglob("*.py")):
        parts = path.relative_to(SOURCE).with_suffix("").parts
        yield ".".join(parts[:-1] if parts[-1] == "__init__" else parts), path


def is_within(module: str, package: str) -> bool:
    return module == package or module.startswith(f"{package}.")


def rule_of(module: str) -> list[str]:
    packages = [package for package in MAY_IMPORT if is_within(module, package)]
    assert packages, f"{module} is in no package of MAY_IMPORT: add its package to the table"
    return MAY_IMPORT[max(packages, key=len)]


@functools.cache
def imports_of(path: Path) -> list[tuple[int, str]]:
    """Line and name of everything of ours that a file imports, anywhere in it."""
    return list(read_imports(path))


def read_imports(path: Path) -> Iterator[tuple[int, str]]:
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path}:{node.lineno}: say the whole name of what is imported"
            names = [node.module or ""]
            if node.module == "polyarch":
                names = [f"polyarch.{alias.name}" for alias in node.names]
            elif is_package(node.module or ""):
                # Either a name that the package offers, or one of its modules.
                inner = [f"{node.module}.{alias.name}" for alias in node.names]
                names = [name if is_module(name) else node.module or "" for name in inner]
        else:
            continue
        for name in names:
            if is_within(name, "polyarch"):
                yield node.lineno, name.removeprefix("polyarch").removeprefix(".")


def is_package(name: str) -> bool:
    return (SOURCE.parent / name.replace(".", "/") / "__init__.py").exists()


def is_module(name: str) -> bool:
    return (SOURCE.parent / (name.replace(".", "/") + ".py")).exists() or is_package(name)


def wrong_imports(module: str, path: Path) -> list[str]:
    allowed = rule_of(module)
    return [
        f"{path}:{line}: {module} imports {name}; it may import: {', '.join(allowed)}"
        for line, name in imports_of(path)
        if not any(is_within(name, package) for package in allowed)
    ]


def test_imports_point_downwards() -> None:
    wrong = [line for module, path in modules() if module for line in wrong_imports(module, path)]
    assert not wrong, "\n".join(wrong)


def imported() -> dict[str, set[str]]:
    """For each module, the modules of ours that it imports, for its types too."""
    paths = dict(modules())
    graph: dict[str, set[str]] = {module: set() for module in paths}
    for module, path in paths.items():
        for _, name in imports_of(path):
            while name not in paths:  # a name that a module offers
                name = name.rpartition(".")[0]
            graph[module].add(name)
        graph[module] -= {module, ""}
    return graph


def package_of(module: str) -> str:
    """``supervise``, ``runtimes.sim``, …"""
    return max((package for package in MAY_IMPORT if is_within(module, package)), key=len)


def cycle_in(graph: dict[str, set[str]]) -> str:
    """Modules that import each other in a circle; empty if there are none."""
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return " is imported by ".join(error.args[1])
    return ""


def test_no_modules_import_each_other() -> None:
    assert not cycle_in(imported())


def test_no_packages_import_each_other() -> None:
    graph: dict[str, set[str]] = {}
    for module, names in imported().items():
        if module:
            package = package_of(module)
            graph.setdefault(package, set()).update(package_of(name) for name in names)
    for package, names in graph.items():
        names.discard(package)
    assert not cycle_in(graph)


def test_nothing_imports_a_module_by_its_old_name() -> None:
    wrong = [
        f"{path}:{line}: there is no module {name}; moved/table.py says where it is now"
        for _, path in modules()
        for line, name in imports_of(path)
        if f"polyarch.{name}" in MOVED and not is_module(f"polyarch.{name}")
    ]
    assert not wrong, "\n".join(wrong)


def test_a_cycle_is_found() -> None:
    assert cycle_in({"a": {"b"}, "b": {"c"}, "c": {"a"}, "d": {"a"}}).count("is imported by") == 3


@pytest.mark.parametrize(
    ("module", "line"),
    [
        ("core.node", "from polyarch.runtimes.base import Rule"),
        ("blocks.ring", "from polyarch.runtimes.sim.kernel import Kernel"),
        ("jobs.kv", "import polyarch.architectures.agreement.raft"),
        ("architectures.raft", "from polyarch.components.postgresql import PostgreSQL"),
        ("architectures.raft", "def f():\n    from polyarch import runtimes"),
        ("runtimes.sim.kernel", "from polyarch.runtimes.local import process"),
        ("experiment.trial.trial", "from polyarch.cli.main import main"),
        ("jobs.lookup", "from polyarch.blocks.overlays.ring import Ring"),
        ("experiment.trial.trial", "from polyarch.experiment.check import execute"),
        ("experiment.catalogue", "from polyarch.experiment.results.run import RunRecord"),
        ("experiment.studies.compare", "from polyarch.diagnosis import diagnose"),
        ("diagnosis.diagnose", "from polyarch.deploy import plan"),
        ("api", "from polyarch.evidence import claims"),
        ("moved", "from polyarch.core import Record"),
    ],
)
def test_an_import_that_points_upwards_is_found(tmp_path: Path, module: str, line: str) -> None:
    file = tmp_path / "file.py"
    file.write_text(line)
    (found,) = wrong_imports(module, file)
    assert f"{module} imports " in found


def test_the_simulator_needs_nothing_of_a_live_system() -> None:
    live = {"asyncpg", "nats", "psutil", "uvloop", "httptools", "numpy", "asyncio"}
    program = (
        "import sys, polyarch.runtimes.sim.session, polyarch.architectures.peer_to_peer.chord\n"
        f"print(*{live} & sys.modules.keys())"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert done.stdout == "\n"


def test_checkers_and_what_they_learn_from_need_no_sandbox_and_no_clock() -> None:
    pure = tuple(f"polyarch.diagnosis.{name}" for name in ("checkers", "usual", "observation", "key_names"))
    records = (
        "diagnosis.calls.aims",
        "diagnosis.calls.record",
        "components.call_names",
        "own_systems.feeds.feed",
    )
    records += "diagnosis.outages", "diagnosis.parts", "diagnosis.record", "diagnosis.ways"
    records += "experiment.results", "experiment.studies.outage", "experiment.trial.spec"
    records += ("experiment.trial.aggregate",)  # figures of a history
    records += "own_systems.products", "own_systems.workload.job", "own_systems.description"
    records += "components.ledger", "components.call_faults", "own_systems.stand_ins.records"
    records += "own_systems.sandbox.messages", "own_systems.sandbox.operations"  # records and interfaces
    allowed = (*pure, "polyarch.core", *(f"polyarch.{name}" for name in records))
    for path in (
        path for name in ("checkers", "usual") for path in (SOURCE / "diagnosis" / name).glob("*.py")
    ):
        for node in ast.walk(ast.parse(path.read_text())):
            names = [one.name for one in node.names] if isinstance(node, ast.Import) else []
            for name in [node.module] if isinstance(node, ast.ImportFrom) else names:
                assert name not in ("time", "asyncio", "random", "os", "socket"), path
                assert name.startswith(allowed) or not name.startswith("polyarch"), (path, name)
