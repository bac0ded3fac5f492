import pytest


@pytest.fixture
def only_theme(monkeypatch):
    """Give all schedules one theme, and let no rush take their place."""

    def choose(theme):
        monkeypatch.setattr("polyarch.experiment.check.adversary.theme_of", lambda *_: theme)
        monkeypatch.setattr("polyarch.experiment.check.adversary.is_a_rush", lambda *_: False)

    return choose
