"""An undisturbed run is the measure of others, so it must not end while a job still waits."""

from types import SimpleNamespace
from unittest.mock import MagicMock

from polyarch.diagnosis.lab.runner.plans import Plan, Sent
from polyarch.diagnosis.lab.runner.references import References
from polyarch.diagnosis.oracle.checkers.races import judge_race
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import WAITING, Change

CONTEXT = Context(feeds=("db", "redis"))
RECEIPT = Change("db", "receipts", "row", "1", None, '{"gift": "wedding"}')
JOB = Change("redis", "default", WAITING, after="{}")


def seen(*changes, requests=1):
    return Observation(answers=(Answer("POST /", "accepted"),) * requests, changes=changes, rewound=True)


def leaving(*changes):
    request = MagicMock(usual=Usual(CONTEXT, [seen(*changes)] * 2))
    request.name = "POST /"
    return Sent(request)


class Runner:
    """Its worker takes the second job after so many seconds of silence."""

    def __init__(self, pause):
        self.pause, self.waits, self.visitor = pause, [], SimpleNamespace(context=CONTEXT)

    def perform(self, plan, patience, sequel):
        unfinished = seen(RECEIPT, JOB, requests=2)
        self.waits.append(patience(unfinished))
        return unfinished if self.waits[-1] < self.pause else seen(RECEIPT, requests=2)


def test_a_worker_that_is_slow_between_two_jobs_causes_no_race():
    order = References(Runner(pause=5), MagicMock()).usual(Plan((leaving(RECEIPT),) * 2))
    assert judge_race([order], (), seen(RECEIPT, requests=2)).outcome == "serial"


def test_a_queue_that_never_drains_is_awaited_only_once():
    runner = Runner(pause=3600)
    References(runner, MagicMock()).usual(Plan((leaving(RECEIPT),) * 2), 3)
    assert runner.waits == [16, 1, 1]


def test_a_job_that_one_of_the_requests_always_leaves_is_no_backlog():
    runner = Runner(pause=3600)
    References(runner, MagicMock()).usual(Plan((leaving(RECEIPT), leaving(JOB))), 1)
    assert runner.waits == [1]
