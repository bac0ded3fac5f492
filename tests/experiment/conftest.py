import pytest

from polyarch.experiment.check.strategies import presets


@pytest.fixture
def only_preset(monkeypatch):
    """Give all schedules one preset."""
    return lambda name: monkeypatch.setattr(presets, "preset_of", lambda *_: name)
