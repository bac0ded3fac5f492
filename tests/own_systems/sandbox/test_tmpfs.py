"""A tmpfs is empty at every start, as in a container, while a volume keeps its data."""

import sys

import pytest
from labs import Here, script

from polyarch.own_systems.description.model import Volume

pytestmark = pytest.mark.local


def test_a_restart_empties_a_tmpfs_and_prepares_again(here: Here, tmp_path) -> None:
    volumes = Volume(source="", target="/fast", tmpfs=True), Volume(source="", target="/kept")
    program = (
        "import os; os.mkdir('/fast/new'); open('/kept/n', 'a').write('x'); print(open('/kept/n').read())"
    )
    prepare = ((sys.executable, "-S", "-c", "open('/fast/schema', 'x'); print('prepared')"),)
    lab = here.open("tmpfs", script("db", program, volumes=volumes, prepare=prepare), logs=str(tmp_path))
    for _ in range(2):
        assert here.run(lab.start("db-0")).completed
    here.run(lab.close())
    assert (tmp_path / "db-0.log").read_text().split() == ["prepared", "x", "prepared", "xx"]
