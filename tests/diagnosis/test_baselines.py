"""What a baseline says about dependencies and timeouts, and what it never examined."""

from types import SimpleNamespace

import pytest

from polyarch.diagnosis.engine.scope import longest_timeout
from polyarch.diagnosis.findings.baseline import compared_timeout, is_new_need, was_examined
from polyarch.diagnosis.findings.record import Finding, Need
from polyarch.diagnosis.oracle.outages import Wait
from polyarch.diagnosis.oracle.usual.reach import Asked, Proof

LOGIN, SAVED = ('POST /login {"password": "' + word + '"}' for word in ("example", "***"))


def baseline(**fields):
    asked = Asked(request=SAVED, statuses={}, reaches=("web", "tips"))
    usual = {
        "needs": (),
        "examined": {},
        "quick": False,
        "proof": Proof(fronts={}, asked=(asked,)),
        "parts": [SimpleNamespace(name=name) for name in ("web", "tips")],
        "failures": [
            SimpleNamespace(role="tips", way=way, working=[SAVED], stopped=[]) for way in ("crash", "pause")
        ],
    }
    return SimpleNamespace(**usual | fields)


def need(effect, request=LOGIN, part="tips"):
    return Need(request=request, part=part, fault="crash", effect=effect)


def finding(way, part="tips", **more):
    return Finding(kind="slow", part=part, fault=way, evidence="", repeat="", advice="", **more)


def wait(seconds):
    return Wait(
        caller="web", part="tips", request=SAVED, timeout_s=seconds, attempts=3, waited_s=30, gave_up=True
    )


@pytest.mark.parametrize(
    ("before", "now", "new"),
    [
        ("works", "fails", True),
        ("degrades", "hangs", True),
        ("fails", "hangs", False),
        ("works", "degrades", False),
    ],
)
def test_a_request_that_stops_without_a_part_is_new(before, now, new):
    assert is_new_need(need(now), baseline(needs=[need(before, SAVED)])) is new


def test_an_older_baseline_knows_what_worked_and_what_was_called():
    assert is_new_need(need("fails"), baseline())
    assert is_new_need(need("fails", part="added"), baseline())
    assert not is_new_need(need("fails", "GET /added"), baseline())


def test_what_a_baseline_never_examined_is_not_compared():
    def examined(one, earlier, prolonged=False):
        return was_examined(one, earlier, prolonged=prolonged, quick=False)

    assert not examined(finding("deploy"), baseline())
    assert not examined(finding("crash", "web"), baseline())
    assert not examined(finding("crash", call="web>tips GET /"), baseline())
    assert not examined(finding("pause"), baseline(), prolonged=True)
    assert examined(finding("crash", "added"), baseline())
    assert examined(finding("late-start"), baseline(examined={"late-start": ("tips",)}))


@pytest.mark.parametrize(("before", "new"), [(2.0, True), (None, False), (60.0, None)])
def test_a_lost_timeout_is_new(before, new):
    missing = finding("pause", service="web", request=LOGIN)
    found = compared_timeout(missing, [wait(None)], baseline(timeouts=[wait(before)]))
    assert (found.new, "has lost its timeout" in found.evidence) == (new, bool(new))


def test_a_wait_in_words():
    assert [wait(2.0).words, wait(None).words] == [
        "gives up after 2 s, three attempts",
        "no timeout within 30 s",
    ]


@pytest.mark.parametrize("given", ["soon", "0", "1h"])
def test_the_longest_timeout_is_checked(monkeypatch, given):
    monkeypatch.setenv("POLYARCH_LONGEST_TIMEOUT", given)
    with pytest.raises(ValueError, match="takes a duration"):
        longest_timeout()


@pytest.mark.parametrize("cause", ["user-retry", "outside-retry", "outside-work", "totals"])
def test_what_an_earlier_release_could_not_see_is_not_compared(cause):
    def examined(writes):
        earlier = baseline(calls=SimpleNamespace(writes=writes))
        return was_examined(finding("crash", cause=cause), earlier, prolonged=False, quick=False)

    assert (examined(None), examined("accounted for")) == (False, True)
