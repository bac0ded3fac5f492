"""``import polyarch as pa``: everything public is there, and nothing is imported before it is used."""

from __future__ import annotations

import subprocess
import sys

import polyarch as pa
from polyarch import api, core


def test_the_public_names_are_those_of_the_author_and_the_functions_of_the_api() -> None:
    assert set(pa.__all__) == {*core.__all__, *api.__all__}
    assert all(getattr(pa, name) is getattr(core, name, getattr(api, name, None)) for name in pa.__all__)
    assert set(pa.__all__) <= set(dir(pa))


def test_nothing_is_imported_before_it_is_used() -> None:
    program = (
        "import sys, polyarch; print(*(m for m in sorted(sys.modules) if m.startswith('polyarch')))\n"
        "polyarch.Node; print('polyarch.experiment' in sys.modules)"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["polyarch", "polyarch.compiled", "False"]
