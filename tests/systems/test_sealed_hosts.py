"""Only the user's own use reaches a host under ``outside``."""

import socket
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.api.drafting import draft_from_use
from polyarch.runtimes.base import SessionError
from real_ledger import OWN_USE, check_break_and_replay, ledger_project

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

HOST = socket.gethostname()


@pytest.fixture
def markers(tmp_path, monkeypatch):
    if not (address := socket.gethostbyname(HOST)).startswith("127."):
        pytest.skip("the name of this machine does not mean its loopback address")
    with ledger_project(tmp_path, monkeypatch, HOST, address) as received:
        yield received


def add_setting(line):
    Path("polyarch.yaml").write_text(f"{Path('polyarch.yaml').read_text()}{line}\n")


def test_no_experiment_load_or_replay_reaches_the_host(markers):
    found = check_break_and_replay(markers, HOST, on="local", all=True, quick=True, workers=1)
    assert "no outage was tested" in found.undecided[-1]


def test_a_saved_journey_is_sealed_from_the_start_unless_it_is_resent(markers, monkeypatch):
    monkeypatch.setenv("AT_START", "1")
    add_setting("journey: [POST /licences]")
    with pytest.raises(SessionError, match=f"attempts to reach {HOST} .* stand-in .* --resend"):
        pa.break_(on="local")
    assert markers == []
    pa.break_(on="local", resend=True, fault_kinds="race")
    assert markers[:3] == ["start", "licence", "licence"]


def test_written_visits_and_their_setup_need_resend(markers):
    add_setting("setup: [POST /licences]\nvisits: {buy: [GET /rates, POST /guests]}")
    with pytest.raises(SessionError, match=f"setup: .* attempts to reach {HOST} .* --resend"):
        pa.break_(on="local", fault_kinds="race")
    assert markers == []
    found = pa.break_(on="local", fault_kinds="race", resend=True)
    assert found.verdict("POST /guests", "race") == "found", found.text()
    assert markers[0] == "licence"


def test_init_keeps_a_journey_that_needs_the_host(markers):
    drafted = draft_from_use(
        Path(), Path("new.yaml"), "python3 use.py", on="local", parameters={}, progress=lambda *_: None
    )
    assert (drafted.is_written, drafted.is_unchecked) == (True, True)
    assert markers == OWN_USE
