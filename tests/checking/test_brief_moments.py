"""What lasts for no time, or for very little: a violation between two events, and calls within a process."""

import itertools
from pathlib import Path

import pytest
from every_order import enumerate_all

import polyarch as pa
from polyarch.checking.loop import examples
from polyarch.checking.simulated.schedule import Setting
from polyarch.checking.strategies.exhaustive import exhaustive
from polyarch.checking.strategies.exhaustive.exhaustive import Enumeration
from polyarch.runtimes.sim.agenda import no_collector


class Granter(pa.Node):
    async def start(self):
        self.lent = False
        self.disk.put("started", True)
        await self.disk.sync()

    @pa.rpc
    def grant(self) -> None:
        self.lent = True
        self.after(0.2, lambda: setattr(self, "lent", False))


class Holder(pa.Node):
    granter: Granter
    from_the_answer: bool

    async def start(self):
        self.holds = self.used = self.over = False

    @pa.rpc
    async def use(self, number: int) -> None:
        if not self.used:
            self.used = True
            if not self.from_the_answer:
                self.after(0.2, self.stop)
            await self.granter.grant()
            self.holds = not self.over
            if self.from_the_answer:
                self.after(0.2, self.stop)
            await self.sleep(0.25)

    def stop(self):
        self.holds, self.over = False, True


class Using(pa.Job):
    port = Holder

    def visits(self, random):
        return ((pa.Operation("use", (number,)),) for number in itertools.count())

    def check(self, history, audit):
        return []


class Lease(pa.Architecture):
    jobs = (Using,)
    from_the_answer: bool = pa.parameter(True, "whether the holder's lease begins too late")

    def build(self, system):
        system.role("granter", granter := Granter())
        system.role("holder", holder := Holder(granter=granter, from_the_answer=self.from_the_answer))
        system.clients(holder)

    def invariants(self, nodes, seen):
        if not nodes["granter-0"].lent and nodes["holder-0"].holds:  # this needs both to have started
            yield "a holder has a lease: it has expired"


def replays_exactly(record):
    example = examples.load(Path(record.violation.file))
    return example.is_run(examples.replay(example, example.schedule.make()))


@pytest.mark.parametrize("how", [{"seeds": 20}, {"exhaustive": True, "deviations": 0}])
def test_a_lease_that_is_too_long_by_one_message_is_seen_without_any_fault(how, tmp_path):
    found = pa.check(Lease(), random="none", folder=tmp_path, workers=1, **how)
    assert found.violation.kind == "a holder has a lease"
    assert replays_exactly(found)


@pytest.mark.parametrize("how", [{"seeds": 40}, {"exhaustive": True, "deviations": 3}])
def test_a_lease_that_ends_at_the_same_instant_but_first_is_right(how, tmp_path):
    found = pa.check(Lease(from_the_answer=False), random="reorder", folder=tmp_path, workers=1, **how)
    assert found.violation is None


class Cell(pa.Node):
    async def start(self):
        self.value = 0

    @pa.rpc
    def get(self) -> int:
        return self.value

    @pa.rpc
    def put(self, value: int) -> None:
        self.value = value


class Counter(pa.Node):
    cell: Cell
    gives_way: str

    async def start(self):
        self.count, self.log = 0, []

    @pa.rpc
    async def add(self, number: int) -> None:
        self.at(self.address).note(number)
        self.at(self.address).note(-number)
        count = await self.cell.get() if self.gives_way == "call" else self.count
        if self.gives_way == "sleep":
            await self.sleep(0)
        self.count = count + 1
        await self.cell.put(self.count)

    @pa.oneway
    def note(self, number: int) -> None:
        self.log.append(number)

    @pa.rpc
    def state(self) -> tuple[int, list[int]]:
        return self.count, self.log


class Adding(pa.Job):
    port = Counter

    def visits(self, random):
        return ((pa.Operation("add", (number,)),) for number in itertools.count(1))

    async def audit(self, client):
        return await client.state()

    def check(self, history, audit):
        count, log = audit
        in_order = log[1::2] == [-number for number in log[::2]]
        return [
            pa.Verdict("no add is lost", count >= sum(done.ok for done in history)),
            pa.Verdict("messages within a process keep their order", in_order),
        ]


class OneProcess(pa.Architecture):
    jobs = (Adding,)
    gives_way: str = pa.parameter("never", "how an add lets another come between its read and its write")

    def build(self, system):
        cell = Cell()
        system.role("app", counter := Counter(cell=cell, gives_way=self.gives_way), cell)
        system.clients(counter)


@pytest.mark.parametrize("gives_way", ["call", "sleep"])
def test_a_race_within_one_process_needs_one_deviation(gives_way, tmp_path):
    def check(deviations):
        system = OneProcess(gives_way=gives_way)
        return pa.check(system, random="none", exhaustive=True, deviations=deviations, folder=tmp_path)

    assert check(0).violation is None
    found = check(1)
    assert found.violation.kind == "no add is lost"
    assert replays_exactly(found)
    example = found.violation.example
    assert examples.recorded(example, example.schedule.make()).violated is not None


def test_a_handler_that_does_not_give_way_is_never_interrupted(tmp_path):
    how = {"exhaustive": True, "deviations": 3, "operations": 3, "workers": 1}
    found = pa.check(OneProcess(), random="reorder,delay", folder=tmp_path, **how)
    assert found.exit_code == 0


class Relay(pa.Node):
    async def start(self):
        self.heard = []

    @pa.oneway
    def hear(self, word: int) -> None:
        self.heard.append(word)

    @pa.rpc
    async def ask(self, word: int) -> None:
        self.heard.append(word)
        await self.sleep(0)
        self.heard.append(-word)

    @pa.rpc
    def words(self) -> list[int]:
        return self.heard


class Caller(pa.Node):
    relay: Relay

    @pa.rpc
    async def call(self, number: int) -> int:
        failures = 0
        for word in (number + 1, number + 3):
            try:
                await self.relay.ask(word)
            except pa.Timeout:
                failures += 1
            self.relay.hear(word + 1)
        return failures

    @pa.rpc
    async def words(self) -> list[int]:
        return await self.relay.words()


class Calling(pa.Job):
    port = Caller

    def visits(self, random):
        return ((pa.Operation("call", (10 * number,)),) for number in itertools.count())

    async def audit(self, client):
        return await client.words()

    def check(self, history, audit):
        links = ([word for word in audit if low < word < low + 10] for low in (0, 10))
        return [pa.Verdict("links keep their order", all(words == sorted(words) for words in links))]


class Connections(pa.Architecture):
    jobs = (Calling,)

    def build(self, system):
        system.role("relay", relay := Relay())
        system.clients(Caller(relay=relay))


def results(monkeypatch, kinds, bound, reduced=True):
    seen, summary = [], exhaustive.summary
    with monkeypatch.context() as patched, no_collector():
        patched.setattr(exhaustive, "summary", lambda *told: seen.append(told[2]) or summary(*told))
        enumeration = Enumeration(Setting(Connections(), Calling(), kinds=kinds), 0, 2, reduced=reduced)
        enumerate_all(enumeration, bound)
    return seen


@pytest.mark.slow
def test_a_call_times_out_on_a_link_that_keeps_its_order_and_nothing_overtakes_it(monkeypatch):
    found = results(monkeypatch, ("delay",), 3)
    assert {done.value for result in found for done in result.history} == {0, 1, 2}
    assert not any(result.violations for result in found)
    assert {len(result.audit) for result in found} == {12}
    assert {fault.kind for result in found for fault in result.schedule.faults} == {"delay"}
    assert any(result.violations for result in results(monkeypatch, ("delay", "reorder"), 2))


@pytest.mark.slow
@pytest.mark.parametrize("kinds", [("delay",), ("delay", "reorder", "crash")])
def test_the_reduction_loses_none_of_these_outcomes(kinds, monkeypatch):
    def outcomes(reduced):
        found = results(monkeypatch, kinds, 2, reduced)
        return {repr(([(d.client, d.outcome, d.value) for d in r.history], r.audit)) for r in found}

    assert outcomes(True) == outcomes(False)


def test_an_all_clear_says_how_often_the_invariants_were_checked_closely(tmp_path):
    found = pa.check(Lease(from_the_answer=False), random="reorder", seeds=30, folder=tmp_path, workers=1)
    assert 5 < found.schedules_with_close_looks < 25
    assert f"after each event in {found.schedules_with_close_looks} schedules" in " ".join(str(found).split())
    assert pa.check(OneProcess(), random="none", seeds=2, folder=tmp_path).schedules_with_close_looks is None


class Hasty(Holder):
    @pa.rpc
    async def use(self, number: int) -> None:
        self.after(0.01, lambda: setattr(self, "holds", True))
        await self.granter.grant()


class Unasked(Lease):
    def build(self, system):
        system.role("granter", granter := Granter())
        system.role("holder", holder := Hasty(granter=granter, from_the_answer=False))
        system.clients(holder)


def test_a_message_that_is_still_held_at_the_violation_is_not_shown_as_arrived(tmp_path):
    how = {"exhaustive": True, "deviations": 1, "operations": 1, "duration": 0.15}
    example = pa.check(Unasked(), random="delay", folder=tmp_path, **how).violation.example
    assert example.schedule.order.arrivals[1] / 1e9 >= example.violation.at
