"""Running out of memory is no internal error."""

from pathlib import Path

from polyarch.jobs.workload import web_log


def test_it_gets_a_sentence(polyarch, monkeypatch):
    Path("site.log").write_text("-")
    monkeypatch.setattr(web_log, "requests", lambda *_: bytearray(1 << 62))
    assert "out of memory; use a smaller input" in polyarch.complaint("run", "edges", "--trace", "site.log")
