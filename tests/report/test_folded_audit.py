"""A counterexample names its cause, and shows only that part of the final audit which contradicts."""

from pathlib import Path

import pytest

import polyarch as pa
from polyarch.catalogue.blocks.shop import services
from polyarch.checking.loop.examples import remake
from polyarch.report.counterexample import story
from polyarch.report.counterexample.closing_sentence import headlined
from polyarch.report.view import telling

STORE = Path(__file__).parents[2] / "examples" / "store.py"


def test_the_page_and_the_terminal_show_the_lost_write_and_only_the_read_of_its_key(tmp_path):
    example = pa.check(str(STORE), workers=1, folder=tmp_path).violation.example
    told, run = story.tell(example, remake(example)), headlined(example, remake(example))
    key = repr(told.result.history[0].arguments[0])
    reads = [e.text for e in told.events if e.kind == "message" and e.text.startswith("get")]
    assert reads == [f"get({key})", f"get({key}) = None"]
    shown = [at for at in range(len(run.messages.sent)) if at not in run.violated.folded]
    assert [run.texts[run.messages.text[at]] for at in shown[2:]] == [f"key: {key[1:-1]}", "none"]
    assert len(run.violated.folded) == 4
    assert "server-0 loses its unsynced writes to 'values'" in [
        one.text for one in telling.tell(run).happened
    ]


@pytest.mark.slow
def test_a_shops_audit_keeps_the_answer_that_lacks_the_payment(tmp_path, monkeypatch):
    whole = services._page

    async def page(tables, kind, after):
        return () if kind is services.Payment else await whole(tables, kind, after)

    monkeypatch.setattr(services, "_page", page)
    example = pa.check("three_tier", "shop", workers=1, folder=tmp_path).violation.example
    texts = [event.text for event in story.tell(example, remake(example)).events]
    audit = texts[texts.index("http(GET /audit/settle?seconds=1.0) = 200") :]
    assert "http(GET /audit/payments?after=) = 200" in audit
    assert len(audit) < 20
