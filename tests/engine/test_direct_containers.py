"""For ``scale``, containers call each other without the wires."""

import pytest
from running import Running, project

from polyarch.diagnosis.capacity.limits.direct import Direct

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]


def test_the_wires_see_only_the_users(tmp_path):
    system = Running(file := project(tmp_path), engine=True)
    system.description = Direct(file=str(file), engine=True, direct=True).description
    with system:
        assert system.ask("a", "/call/b:8000/hello") == "ok"
        assert {one.source for one in system.wait(system.sandbox.exchanges())} == {"client"}
