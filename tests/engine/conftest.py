from __future__ import annotations

import pytest
from running import on_the_engine


@pytest.fixture
def nothing_is_left():
    before = on_the_engine()
    yield
    assert on_the_engine() == before
