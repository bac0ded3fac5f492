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

SOURCE = Path(__file__).parent.parent / "src" / "polyarch"

LAYERS = [
    "cli", "evidence", "api", "report", "diagnosis", "choosing", "checking", "experiment", "own_systems",
    "catalogue", "runtimes", "jobs", "core",
]  # fmt: skip
"""Each package imports only those after it."""

EXPERIMENT = [
    f"experiment.{name}"
    for name in ("probes", "settings", "workers", "trial", "recording", "load", "results")
]
"""The same within ``experiment``."""

DIAGNOSIS = [
    f"diagnosis.{name}" for name in ("capacity", "outages", "checks", "engine", "copy", "findings", "oracle")
]
"""The same within ``diagnosis``."""

ROOMS = [
    f"own_systems.{name}"
    for name in (
        "system",
        "journeys",
        "requests",
        "sandbox",
        "readers",
        "products",
        "instruments",
        "description",
    )
]
"""The same within ``own_systems``."""

BELOW_EXPERIMENT = [
    "core", "jobs", "runtimes", "catalogue.architectures", "catalogue.course", "experiment.measure",
    "experiment.catalogue", "experiment.errors", "experiment.interrupts", "experiment.prescan",
]  # fmt: skip

UPWARDS = {
    # Settings recognise every kind of target.
    "experiment.settings.applications": ["choosing.applications"],
    # Once it is measured, an own system is simulated as an application.
    "own_systems.system": ["choosing.applications", "choosing.measured_users", "experiment.results.profile"],
    # A recording in the settings becomes a visit, and a migration is written like a setup.
    "own_systems.requests.visits": ["own_systems.journeys.recording"],
    "own_systems.sandbox.versions.migration": ["own_systems.requests.visits"],
    # The machines of a cluster run the sandboxes of own systems.
    "runtimes.cluster": ["own_systems"],
}
"""The exceptions to the order."""

MAY_IMPORT = {
    **{name: LAYERS[at:] for at, name in enumerate(LAYERS)},
    "runtimes.loading": ["core", "runtimes"],
    # The rest are narrower than the order.
    "diagnosis": [],
    **{
        name: [*DIAGNOSIS[at:], *LAYERS[LAYERS.index("diagnosis") + 1 :]] for at, name in enumerate(DIAGNOSIS)
    },
    "experiment": BELOW_EXPERIMENT,
    **{name: [*EXPERIMENT[at:], *BELOW_EXPERIMENT] for at, name in enumerate(EXPERIMENT)},
    "experiment.settings": [
        *EXPERIMENT[1:],
        *BELOW_EXPERIMENT,
        "own_systems.system",
        "own_systems.readers.detect",
    ],
    "own_systems": [],
    **{name: [*ROOMS[at:], "core", "jobs.pay_per_use", "runtimes"] for at, name in enumerate(ROOMS)},
    "cli": ["core", "runtimes", "experiment", "checking", "choosing", "report", "api", "evidence", "cli"],
    "__main__": ["cli", "compiled"],
    "catalogue.architectures": [
        "core",
        "catalogue.blocks",
        "jobs",
        "catalogue.components.declared",
        "catalogue.architectures",
    ],
    "catalogue.blocks": ["core", "catalogue.blocks", "jobs"],
    "catalogue.blocks.overlays.ring": ["jobs.lookup"],
    "catalogue.blocks.ports": ["core", "catalogue.blocks.ports"],
    "catalogue.components": [
        "core",
        "catalogue.blocks",
        "catalogue.components",
        "runtimes.component",
        "runtimes.links",
        "runtimes.supervise",
    ],
    "catalogue.course": ["", "jobs.workload"],
    "compiled": [],
    "evidence.machines": [
        "core",
        "experiment.measure",
        "runtimes.processors",
        "runtimes.local.usage",
        "runtimes.supervise",
        "evidence.machines",
    ],
    "experiment.measure": ["experiment.measure"],
    "jobs.consistency": ["core", "jobs.consistency"],
    "jobs.pay_per_use": ["core"],
    "runtimes.faults": ["core", "runtimes.faults"],
    "runtimes.links": ["core", "runtimes.component", "runtimes.links", "runtimes.supervise"],
    "runtimes.local": [
        "core",
        "runtimes.base",
        "runtimes.loading",
        "runtimes.hints",
        "runtimes.local",
        "runtimes.component",
        "runtimes.links.carrier",
        "runtimes.processors",
        "runtimes.supervise",
    ],
    "runtimes.sim": ["core", "runtimes.base", "runtimes.sim"],
    "runtimes.supervise": ["runtimes.supervise"],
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
    upwards = [name for package in UPWARDS if is_within(module, package) for name in UPWARDS[package]]
    return [*MAY_IMPORT[max(packages, key=len)], *upwards]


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


def cycle_in(graph: dict[str, set[str]]) -> str:
    """Modules that import each other in a circle; empty if there are none."""
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return " is imported by ".join(error.args[1])
    return ""


def test_no_modules_import_each_other() -> None:
    assert not cycle_in(imported())


def test_no_rule_allows_more_than_the_order() -> None:
    for package, allowed in MAY_IMPORT.items():
        if (layer := package.partition(".")[0]) in LAYERS:
            above = LAYERS[: LAYERS.index(layer)]
            assert not [name for name in allowed if name.partition(".")[0] in above], package


def test_a_cycle_is_found() -> None:
    assert cycle_in({"a": {"b"}, "b": {"c"}, "c": {"a"}, "d": {"a"}}).count("is imported by") == 3


@pytest.mark.parametrize(
    ("module", "line"),
    [
        ("core.node", "from polyarch.runtimes.base import Rule"),
        ("catalogue.blocks.ring", "from polyarch.runtimes.sim.kernel import Kernel"),
        ("jobs.kv", "import polyarch.catalogue.architectures.agreement.raft"),
        ("catalogue.architectures.raft", "from polyarch.catalogue.components.postgresql import PostgreSQL"),
        ("catalogue.architectures.raft", "def f():\n    from polyarch import runtimes"),
        ("runtimes.sim.kernel", "from polyarch.runtimes.local import process"),
        ("experiment.trial.trial", "from polyarch.cli.main import main"),
        ("jobs.lookup", "from polyarch.catalogue.blocks.overlays.ring import Ring"),
        ("experiment.trial.trial", "from polyarch.checking import execute"),
        ("experiment.catalogue", "from polyarch.experiment.results.run import RunRecord"),
        ("choosing.studies.compare", "from polyarch.diagnosis import diagnose"),
        ("diagnosis.outages.diagnose", "from polyarch.report.deploy import plan"),
        ("diagnosis.copy.copy", "from polyarch.diagnosis.engine.ledger import Ledger"),
        ("own_systems.products.known", "from polyarch.own_systems.sandbox.local import client"),
        ("api", "from polyarch.evidence import claims"),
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
        "import sys, polyarch.runtimes.sim.session, polyarch.catalogue.architectures.peer_to_peer.chord\n"
        f"print(*{live} & sys.modules.keys())"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert done.stdout == "\n"


def test_the_oracle_needs_no_sandbox_and_no_clock() -> None:
    records = (
        "diagnosis.oracle",
        "runtimes.links.call_names",
        "own_systems.instruments.feeds.feed",
        "runtimes.faults",
    )
    records += "experiment.results", "experiment.probes.outage", "experiment.trial.spec"
    records += ("experiment.trial.aggregate",)  # figures of a history
    records += "own_systems.products", "own_systems.requests.job", "own_systems.description.model"
    records += "runtimes.links.ledger", "runtimes.links.call_faults", "own_systems.description.outside"
    records += (
        "own_systems.instruments.messages",
        "own_systems.instruments.operations",
    )  # records and interfaces
    records += "runtimes.links.protocols.names", "runtimes.links.protocols.private"  # the names of calls
    records += ("own_systems.requests.markup",)  # the tags of a page
    records += ("own_systems.requests.user.KEPT",)
    allowed = ("polyarch.core", *(f"polyarch.{name}" for name in records))
    for path in (SOURCE / "diagnosis" / "oracle").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            names = [one.name for one in node.names] if isinstance(node, ast.Import) else []
            if isinstance(node, ast.ImportFrom):
                names = [f"{node.module}.{alias.name}" for alias in node.names]
            for name in names:
                assert name.partition(".")[0] not in ("time", "asyncio", "random", "os", "socket"), path
                assert name.startswith(allowed) or not name.startswith("polyarch"), (path, name)


def test_no_loose_module_stands_beside_the_layers_of_diagnosis() -> None:
    names = {module.split(".")[1] for module, _ in modules() if module.startswith("diagnosis.")}
    assert names == {layer.removeprefix("diagnosis.") for layer in DIAGNOSIS}


def test_only_the_engine_drives_experiments_and_forks_copies() -> None:
    """A driver sends results into the generator of an experiment, until that raises ``StopIteration``."""
    for module, path in modules():
        if is_within(module, "diagnosis") and not is_within(module, "diagnosis.engine"):
            names = {node.id for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, ast.Name)}
            assert not names & {"StopIteration", "Driver", "forked"}, path
