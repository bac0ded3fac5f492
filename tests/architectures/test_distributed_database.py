"""The distributed database: atomic, linearizable, and there whichever server is lost."""

from __future__ import annotations

from typing import Any

import pytest

from polyarch.architectures.client_server.session_store import SessionStore
from polyarch.architectures.data.distributed_database import DistributedDatabase
from polyarch.architectures.tiers.three_tier import ThreeTier
from polyarch.blocks.stores.distributed_tables import DistributedTables
from polyarch.core import Job
from polyarch.experiment.check.execute import perform
from polyarch.experiment.check.schedule import Setting, draw
from polyarch.experiment.results.run import RunRecord
from polyarch.experiment.trial.trial import Question, run
from polyarch.jobs.bank import BankJob
from polyarch.jobs.kv import Kv
from polyarch.jobs.session import SessionJob
from polyarch.jobs.shop import ShopJob


def ran(job: Job, *faults: str, architecture: Any = None, **more: Any) -> RunRecord:
    made = architecture or DistributedDatabase()
    question = Question(made, job, **{"duration": 3.0, "rate": 50.0, "faults": faults, **more})
    record = run(question)
    assert record.holds, [v for v in record.verdicts if v.holds is False]
    return record


@pytest.mark.parametrize("job", [BankJob, Kv])
def test_every_promise_holds_under_random_faults(job: type[Job]) -> None:
    made = Setting(DistributedDatabase(), job(**job.small), rate=30.0, duration=4.0)
    results = [perform(draw(made, seed), made=(made.architecture, made.job)) for seed in range(6)]
    assert [violation for result in results for violation in result.violations] == []
    assert not any(result.undecided for result in results)
    assert sum(done.outcome == "ok" for result in results for done in result.history) > 300


async def alone(self: Any, transaction: str, committed: bool) -> bool:
    """A decision that no register keeps."""
    return committed


@pytest.mark.parametrize(("rule", "broken"), [("majority", property(lambda self: 1)), ("decide", alone)])
def test_majorities_and_registers_are_needed(rule: str, broken: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(DistributedTables, rule, broken)
    made = Setting(DistributedDatabase(), BankJob(**BankJob.small), rate=30.0, duration=4.0)
    runs = (perform(draw(made, seed), made=(made.architecture, made.job)) for seed in range(4))
    assert any(result.violations for result in runs)


@pytest.mark.parametrize("fault", ["crash:server-0@1-2", "power:server-2@1", "crash:gateway-1@1-2"])
def test_no_operation_fails_when_a_server_or_a_gateway_is_lost(fault: str) -> None:
    record = ran(BankJob(), fault)
    assert record.operations.ok == record.operations.attempted


def test_no_session_is_lost_with_a_server_of_the_store() -> None:
    store = SessionStore(store="postgresql", store_servers=3)
    record = ran(SessionJob(), "crash:store-0@1-2", architecture=store)
    assert record.operations.ok == record.operations.attempted


def test_more_servers_have_a_part_of_the_rows_each() -> None:
    assert ran(Kv(), "crash:server-4@1", architecture=DistributedDatabase(servers=7)).operations.failed == 0


@pytest.mark.local
def test_real_servers_lose_nothing_when_one_of_them_is_killed() -> None:
    record = ran(BankJob(accounts=10), "crash:server-1@0.8-1.6", runtime="local", duration=2.5)
    assert record.operations.ok > 0.95 * record.operations.attempted


@pytest.mark.local
def test_a_shop_goes_on_without_one_of_its_databases() -> None:
    shop, job = ThreeTier(data_servers=3), ShopJob(products=30)
    record = ran(job, "crash:data-0@0.8", architecture=shop, runtime="local", duration=2.0, rate=20.0)
    assert record.operations.ok > 0.8 * record.operations.attempted
