"""Results say so if local programs stood in for containers."""

import polyarch as pa
from polyarch.api.own_system import _marked


def test_a_run_and_a_comparison_keep_the_reason_and_warn_of_it():
    said = "The images were not tested."
    run = _marked(pa.run("single_server", "kv", duration=0.2), said)
    both = _marked(pa.compare("kv", "single_server", duration=0.2, saturate=False, workers=1), said)
    assert [run.fallback, both.runs[0].fallback] == [said, said]
    assert all("warning: The images were not tested" in one.text() for one in (run, both))
