"""Polyarch in pytest: files named ``*.scenario.yaml`` as tests, and the fixture ``polyarch_check``.

    def test_my_store_is_linearizable(polyarch_check):
        polyarch_check(MyStore(servers=3), Kv(keys=3), seeds=200)

A failing test shows the explanation, the seed, and the command that replays the schedule.  The schedule is
saved in ``.polyarch/failing`` (``--polyarch-folder``) and replayed first the next time, until it passes.

Pytest loads this module in every project.  It lies outside the package, because importing that installs
import hooks and reads the environment.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from polyarch.cli.testing import Check


def pytest_addoption(parser: Any) -> None:
    """Options for the number of schedules, and for the folder of failing ones."""
    group = parser.getgroup("polyarch")
    group.addoption(
        "--polyarch-seeds", type=int, help="schedules to try in each test, overriding the test's own number"
    )
    kept = "folder for failing schedules (%(default)s)"
    group.addoption("--polyarch-folder", default=".polyarch/failing", help=kept)
    group.addoption("--polyarch-on", choices=("local", "docker"), help="where scenarios start their system")


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    """A scenario is a test, and so is a saved finding that has been given such a name."""
    if not file_path.name.endswith((".scenario.yaml", ".scenario.yml", ".scenario.json")):
        return None
    from polyarch.cli.scenario_tests import ScenarioFile

    return ScenarioFile.from_parent(parent, path=file_path)


@pytest.fixture
def polyarch_check(request: Any) -> Iterator[Check]:
    """Check an architecture in this test."""
    from polyarch.cli.testing import Check  # imported late, so that other tests start without delay

    folder = Path(request.config.getoption("--polyarch-folder"))
    if not folder.is_absolute():
        folder = request.config.rootpath / folder
    name = re.sub(r"\W+", "-", request.node.nodeid).strip("-")
    check, failed = (
        Check(folder / name, request.config.getoption("--polyarch-seeds")),
        request.session.testsfailed,
    )
    yield check
    if request.session.testsfailed == failed:
        check.forget_passed()
