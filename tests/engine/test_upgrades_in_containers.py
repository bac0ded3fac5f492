"""Two versions on an engine."""

import pytest

from upgrades import check_a_dropped_column

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]


def test_the_old_code_needs_a_dropped_column(tmp_path):
    check_a_dropped_column(tmp_path, "docker")
