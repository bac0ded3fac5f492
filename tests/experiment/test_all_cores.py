"""A simulated comparison uses all cores, and its figures do not depend on their number."""

import msgspec
import pytest

import polyarch as pa


@pytest.mark.slow
def test_the_figures_are_those_of_one_core():
    def figures(workers):
        found = pa.compare("kv", "single_server,primary_backup", duration=0.3, workers=workers)
        runs = tuple(msgspec.structs.replace(run, wall_s=0.0, environment=None) for run in found.runs)
        return msgspec.structs.replace(found, runs=runs).to_dict()

    alone = figures(1)
    assert alone["blast_radius"]
    assert alone == figures(3)
