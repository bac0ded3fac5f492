import pytest


@pytest.fixture
def only_theme(monkeypatch):
    """Give all schedules one theme, and let no rush or contest take their place."""

    def choose(theme):
        monkeypatch.setattr("polyarch.experiment.check.strategies.adversary.theme_of", lambda *_: theme)
        monkeypatch.setattr("polyarch.experiment.check.strategies.adversary.is_a_rush", lambda *_: False)
        monkeypatch.setattr("polyarch.experiment.check.strategies.adversary.is_a_contest", lambda *_: False)

    return choose
