"""A journey that could not be watched to its end is refused."""

import pytest

from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.requests.visits import Script, journey_in


def test_a_journey_with_too_many_steps_is_refused(tmp_path):
    (tmp_path / "polyarch.yaml").write_text("journey:\n" + "  - GET /\n" * 10_001)
    settings = read_settings(tmp_path / "compose.yaml", {})
    with pytest.raises(
        ValueError, match=r"polyarch.yaml:\d: the journey has 10,001 steps: the limit is 10,000"
    ):
        journey_in(settings, Script(steps=()))
    del settings["journey"][0]
    assert len(journey_in(settings, Script(steps=())).steps) == 10_000
