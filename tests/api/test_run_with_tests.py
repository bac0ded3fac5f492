"""The API takes `tests` where the command line does."""

import pytest

import polyarch as pa
from polyarch.core.suggestions import given_options


@pytest.mark.local
def test_run_takes_tests_and_remembers_them_for_its_commands(tmp_path, monkeypatch):
    (tmp_path / "Procfile").write_text("web: python3 -m http.server")

    def examine(asked, *_):
        return asked.tests, given_options()

    monkeypatch.setattr("polyarch.api.examining.Examination.run", examine)
    assert pa.run(tmp_path / "Procfile", tests="pytest e2e") == ("pytest e2e", {"tests": "pytest e2e"})
