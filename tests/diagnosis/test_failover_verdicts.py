"""The verdicts of ``failover``, for failures whose outcomes are given."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from paper_moves import PaperMoves

from polyarch.diagnosis.copy import scenario as steps
from polyarch.diagnosis.copy.scenario import Endure, Endured, Failing, WorksAfterRestart
from polyarch.diagnosis.oracle.checkers.pages import page_difference


class Failures(PaperMoves):
    """Each keyword lists how the trials of one failure end: well, ``stuck`` until a restart, ``broken`` even
    then, with ``lost`` writes, after the program has ``exited``, or with a page that is ``reworded``."""

    def __init__(self, lines="POST /a, GET /a, POST /a, GET /a", *, pair=None, **ends):
        self.ends, self.orders = {name: said.split() for name, said in ends.items()}, []
        usual = {"product": "MySQL", "others": (), "connections": 1, "has_followed": True, **(pair or {})}
        usual.setdefault("standby", SimpleNamespace(exempt_accounts=list))
        self.pair = SimpleNamespace(
            store="db", catch_up=int, pause="pause", lost=lambda: int(self.end == "lost"), **usual
        )
        super().__init__(self.notes, *lines.split(", "))

    def notes(self, request):
        request.rows.extend(["milk"] * request.line.startswith("POST"))

    def perform(self, step):
        match step:
            case steps.Attach():
                return self.pair
            case steps.Operate(action):
                return action()
            case WorksAfterRestart():
                return self.end in ("stuck", "reworded")
            case Endure(fault):
                self.orders.append(step)
                if step.is_a_rehearsal:
                    return Endured(9, 0, 0.0, changed=step.after[-1:] * ("pause" in self.ends))
                left = self.ends.get(fault.func.__name__ if fault else "kill")
                self.end = left.pop(0) if left else "well"
                [page, *_] = step.usual[last := step.after[-1]]
                wrong = (
                    {"words": ("sorry",)} if self.end == "reworded" else {"status": 500, "is_accepted": False}
                )
                failing = Failing(last, page_difference([page], replace(page, **wrong)), False)
                has_failed = self.end in ("stuck", "broken")
                has_failed |= self.end == "reworded" and last not in step.unsteady
                return Endured(9, 3, 2.0, failing if has_failed else None, ["web"] * (self.end == "exited"))
        return super().perform(step)


@pytest.mark.parametrize(
    ("given", "works", "causes"),
    [
        ({}, "yes", []),
        ({"crash": "stuck stuck"}, "no", ["never-reconnects"]),
        ({"crash": "stuck well"}, "unknown", []),
        ({"crash": "broken broken"}, "unknown", []),
        ({"crash": "reworded reworded"}, "no", ["never-reconnects"]),
        ({"crash": "reworded reworded", "pause": "reworded"}, "yes", []),
        ({"kill": "reworded reworded"}, "yes", []),
        ({"crash": "lost"}, "yes", []),
        ({"crash": "exited"}, "if", []),
        ({"switch_over": "stuck stuck"}, "no", ["stays-with-the-old-primary"]),
        ({"switch_over": "lost well"}, "unknown", []),
        ({"switch_over": "lost lost"}, "no", ["stays-with-the-old-primary"]),
        (
            {"switch_over": "stuck stuck", "pair": {"product": "PostgreSQL"}},
            "if",
            ["stays-with-the-old-primary"],
        ),
        ({"switch_over": "stuck stuck", "pair": {"connections": 0}}, "yes", []),
        ({"switch_over": "broken broken"}, "unknown", []),
        ({"kill": "broken broken"}, "no", ["needs-its-instance"]),
        ({"kill": "broken well"}, "unknown", []),
        ({"pair": {"has_followed": False}}, "unknown", []),
        ({"pair": {"others": ["archive"]}}, "unknown", []),
        ({"lines": "GET /a"}, "unknown", []),
    ],
)
def test_only_what_repeats_is_blamed_and_only_what_was_seen_is_cleared(given, works, causes):
    verdict = Failures(**given).verdict("failover")
    assert (verdict.record.works, [finding.cause for finding in verdict.findings]) == (works, causes)


def test_a_lost_write_is_counted_as_the_risk_of_the_plan():
    said = Failures(crash="lost").verdict("failover").record.remarks[0]
    assert "3 of 9 requests failed, and the service was back after 2.0 s" in said
    assert "lacked 1 confirmed write" in said


@pytest.mark.parametrize(
    ("lines", "before", "after"),
    [("GET /a, POST /a, GET /a", [], [1, 2]), ("POST /a, POST /b, GET /a, POST /c, POST /d", [1], [2, 3, 4])],
)
def test_a_write_always_follows_the_failure(lines, before, after):
    lab = Failures(lines)
    lab.verdict("failover")
    for order in lab.orders:
        assert ([step.at for step in order.before], [step.at for step in order.after]) == (before, after)
