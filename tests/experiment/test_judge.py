"""The sequence that ends runs and checks needs only an experimenter, an architecture and a job."""

from __future__ import annotations

import contextlib

import pytest

from polyarch.core import Refused
from polyarch.experiment import catalogue
from polyarch.experiment.trial.judge import examine, judge
from polyarch.runtimes import open_session

Raft = catalogue.architecture("raft")


class NeverReady(Raft):
    async def ready(self, x):
        x.lacking = "no quorum"
        await x.future()


class ReadyWithABug(Raft):
    async def ready(self, x):
        raise ZeroDivisionError


class SlowToAnswer(Raft):
    async def observe(self, x):
        if x.now < 8:
            raise Refused("not yet")
        return await super().observe(x)


def examined(architecture, **options):
    job = catalogue.job("kv")()

    async def experiment(x):
        await x.control.pause("server-0")
        await x.control.crash("server-1")
        await x.control.disturb(None, None, loss=1.0)
        return await examine(
            x, architecture, job, paused=["server-0"], crashed=["server-1"], skewed=[], ready_within=5.0,
            **options,
        )  # fmt: skip

    with contextlib.closing(open_session("sim", architecture, seed=1)) as session:
        found = session.perform(experiment)
    return found, [(v.name, v.detail) for v in judge(job, [], found) if v.holds is False]


def test_a_system_is_healed_before_it_is_judged():
    found, broken = examined(Raft())
    assert (found.missing, broken) == (None, [])
    assert found.metrics


def test_a_system_that_is_not_ready_is_observed_only_for_its_figures():
    found, broken = examined(NeverReady())
    assert broken == [("it is ready again when all is healed", "no quorum (after 5 s)")]
    assert found.metrics
    assert not examined(NeverReady(), pass_or_fail=True)[0].metrics


def test_a_bug_while_waiting_ends_a_run_and_fails_a_check():
    with pytest.raises(ZeroDivisionError):
        examined(ReadyWithABug())
    assert examined(ReadyWithABug(), pass_or_fail=True)[0].missing is not None


def test_only_a_check_retries_the_observation():
    with pytest.raises(Refused):
        examined(SlowToAnswer())
    assert examined(SlowToAnswer(), pass_or_fail=True)[0].metrics
