"""``choose`` for the user's own system: measure one use, describe it, choose, and check the winner."""

from __future__ import annotations

import contextlib
import itertools
import math
import os
import re
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple, cast

from msgspec.structs import replace

from polyarch.api.applications import needs_of
from polyarch.api.background import Progress, performed, reporting
from polyarch.api.exploring import Exploring, wants_an_exploration
from polyarch.api.own_system import in_a_sandbox
from polyarch.api.production import for_production
from polyarch.api.showing import Browse, Showing, until_enter
from polyarch.api.writes import WriteTests
from polyarch.choosing.applications.drafts import draft
from polyarch.choosing.applications.reader import MACHINE_KEYS, overridden, read
from polyarch.choosing.search.outlook import most_on_one_server
from polyarch.choosing.studies.plans import contestants
from polyarch.core.redaction import redacted
from polyarch.core.suggestions import remembering_options, shell_line, suggested
from polyarch.diagnosis.capacity.connections import connection_limit
from polyarch.diagnosis.capacity.costs import Measurement, mix_of, observed
from polyarch.diagnosis.capacity.measuring import measure, to_be_measured
from polyarch.diagnosis.capacity.steadiness import UNSTEADY
from polyarch.diagnosis.capacity.traffic_mix import LOGINS, USUAL, groups_of, usual_mix
from polyarch.diagnosis.checks.architectures.examination import ALL, MoveExamination, shown_copy
from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.move import all_moves
from polyarch.diagnosis.copy.copy import Source
from polyarch.diagnosis.copy.observing.stopped import reason_and_cure
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.steps import OBSTACLES
from polyarch.diagnosis.findings.gate import gated
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.diagnosis.oracle.passages import WINDOW
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.choice import Choice
from polyarch.experiment.results.files import write_file
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.readers.detect import is_compose_file
from polyarch.own_systems.readers.production import is_for_development
from polyarch.own_systems.requests.formats.har_and_logs import arrivals
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.secrets import private_folder
from polyarch.own_systems.system import OwnSystem
from polyarch.report.choice.demands import demands_of
from polyarch.report.choice.obstacles import Today, with_obstacles
from polyarch.report.figures import counted, percent, several
from polyarch.runtimes.base import SessionError

Chooser = Callable[[Path, Any, Mapping[str, Any], float], Choice]
"""Answers for a description, among these architectures and with these parameters, by a deadline."""
_REWRITES = {"shards": 1, "outbox": 0}
"""The values that keep parts out for which code would have to change."""
_OF_THE_SYSTEM = *OwnSystem.parameters, *Requests.parameters
_OF_THE_CHOICE = (
    "expect", "survive", "most_cores", "seed", "duration", "latency", "bandwidth", "handler_cost",
    "disk_sync", "profile",
)  # fmt: skip
"""The options that the description does not hold, and without which it gets another answer."""
_STAND_IN = (
    "application: yours\nrate: 1\nrequests: {any: {steps: [web 1ms, write db 1ms, later worker 1ms]}}\n"
)
_JOURNEY = "journey"
"""The value of ``--mix`` that takes the shares of the requests as they were shown."""
_USABLE = 0.9
"""The share of a database's connections that the servers may take."""
_ASSUMED = (
    "The data was tiny, so real queries may cost far more.",
    "Caches in the programs were warm, even for a person's first request.",
    "Static files and waits for outside hosts are left out. Clients are assumed to accept gzip.",
)
_LEARNING, _MEASURING, _SEARCHING = 0.3, 0.6, 0.75
"""The shares of the time after the journey by which these phases end.  The checks get the rest."""
_FAILING_OVER = 5.0
"""Seconds by which a step of that trial can take longer than other steps."""
_GRACE = 4.0
"""Seconds by which a last step may pass the time limit."""


class Use(NamedTuple):
    """How the system is shown, as in ``break``."""

    browse: bool | Browse
    tests: str | None
    on: str | None
    resend: bool
    mix: str | Path | None
    seconds: float
    """The time limit."""


class _Clock:
    """Divides the time that is left after the journey.  A person's time in the browser does not count."""

    def __init__(self, copy: MoveExamination, began: float, use: Use) -> None:
        self._copy, self._shown = copy, time.monotonic()
        self._start = min((step.began for step in copy.copy.journey.shown), default=began) - began
        self._left = use.seconds - (self._start if use.browse else self._shown - began)

    def deadline(self, share: float) -> float:
        return self._shown + share * max(self._left, 1e-3)

    def allow(self, share: float) -> None:
        """Let the copy begin steps until then.  The longest is a new start, or the watch for timers."""
        self._copy.engine.deadline = self.deadline(share) + _GRACE - max(self._start, WINDOW)

    @property
    def is_over(self) -> bool:
        """Whether the copy may begin no further step."""
        return time.monotonic() > self._copy.engine.deadline


def check_needs(
    architectures: Any, conditions: Conditions, parameters: Mapping[str, Any], expect: str | Sequence[str]
) -> None:
    """Try the options on a stand-in, so that a typo does not cost the user's use.  The names of requests are
    not known yet."""
    targets = [
        re.sub(r"^\s*[a-z][\w-]*\.(?=[a-z])", "", t)
        for t in ([expect] if isinstance(expect, str) else expect)
    ]
    others = {name: value for name, value in parameters.items() if name not in _OF_THE_SYSTEM}
    with tempfile.TemporaryDirectory() as folder, one_line():
        file = Path(folder, "application.yaml")
        file.write_text(_STAND_IN)
        needs_of(
            resolve.job(file),
            architectures,
            conditions,
            others,
            expect=targets,
            survive=False,
            most_cores=None,
        )


def plan(
    target: str,
    architectures: Any,
    use: Use,
    rate: float,
    parameters: Mapping[str, Any],
    chooser: Chooser,
    progress: Progress | None,
) -> Choice:
    """The user shows the application once, so its copy keeps running during the search."""
    began = time.monotonic()
    own = {k: v for k, v in parameters.items() if k in _OF_THE_SYSTEM}
    others = {name: value for name, value in parameters.items() if name not in own}
    if use.resend:
        own["resend"] = use.resend
    log = None if use.mix == _JOURNEY else use.mix
    with one_line():
        logged = Counter(f"{line.method} {line.target}" for _, line in (arrivals(log) if log else ()))
        own, left_out = for_production(target, own)
    if log and not logged:
        raise BadUse(f"--mix: {use.mix} has no line of an access log")

    def work(chosen: dict[str, Any]) -> Choice:
        with one_line():
            conditions = Conditions(on=cast("Any", chosen.get("on") or use.on or "local"))
            question = resolve.question(target, None, conditions, own)
            job = cast("Requests", question.job)
            journey = None if job.ask else job.journey
        shown = use.tests or (until_enter if use.browse is True else use.browse)
        showing = Showing(question, shown, "--tests") if shown else None

        def planned(tell: Progress | None) -> Choice:
            nonlocal began, question
            question, explored = reporting([question], tell)[0], None
            if not shown and wants_an_exploration(question):
                explored = Exploring(question)
                explored.run()
                if explored.script is None:
                    raise BadUse(f"choose needs one use of your application, and {explored.advice}")
                question, began = explored.question, time.monotonic()
            source = Source(people=showing, journey=explored.script if explored else journey)
            with shown_copy(to_be_measured(question), source, Scope(moves=[ALL], quick=True)) as copy:
                _refuse_a_stopped_step(copy)
                clock = _Clock(copy, began, use)
                clock.allow(_LEARNING)
                is_learned = copy.learn()
                measured = _measured(copy, clock, can_repeat=is_learned or clock.is_over)
                file, doubts, today = _describe(copy, measured, rate, logged, assumes=not use.mix)
                styles, fixed = _without_a_rewrite(file, architectures)
                choice = chooser(file, styles, {**fixed, **others}, clock.deadline(_SEARCHING))
                wanted = demands_of(choice.best) if choice.best else {}
                copy.moves = [move for move in copy.moves if move.name in wanted]
                clock.allow(1.0)
                if is_learned:
                    copy.try_each()
                untried = _try_a_failover(copy) if choice.best and choice.survive == "any" else ""
                writes = WriteTests(showing, explored=explored)
                found = _saved(copy.record(), question, writes, resend=use.resend)
                found = gated(found, copy.known.context.ignored)
                is_cut_short = clock.is_over or not is_learned
            unmeasured = [*measured.unmeasured]
            if is_cut_short and (unknown := [row.name for row in found.moves if row.works == "unknown"]):
                unmeasured.append(f"whether it works with {several(unknown)}")
            again = suggested("choose", file, only=(*_OF_THE_CHOICE, *others))
            remarks = [f"{_ASSUMED[0]} Edit the description, and run: {again}", *doubts]
            remarks += [*(f"{note[0].upper()}{note[1:]}." for note in left_out), *_pools(choice)]
            if explored and explored.advice:
                remarks.append(f"The journey is incomplete: {explored.advice}.")
            if untried:
                remarks.insert(0, f"The loss of a machine was only simulated, because {untried}.")
            if choice.best and any(row.works == "no" for row in found.moves):
                machine = {name: value for name, value in others.items() if name in MACHINE_KEYS}
                cores = max((role.cores for role in choice.best.roles.values()), default=1)
                most = most_on_one_server(overridden(read(file), None, choice.targets, machine), cores)
                today = today._replace(cores=cores, per_s=most)
            if not (choice.best and is_compose_file(target)):
                return with_obstacles(choice, found, remarks, today, unmeasured)
            saved = _unused(file.parent, "plan", ".json")
            export = shell_line("export", target, options={"from": saved})
            remarks.append(f"To get it as a Compose file: {export}")
            choice = replace(choice, commands=(*choice.commands[:1], export))
            choice = with_obstacles(choice, found, remarks, today, unmeasured)
            choice.save(saved)
            return choice

        with showing.kept_if_interrupted() if showing else contextlib.nullcontext():
            return performed(planned, question.runtime, progress)

    return in_a_sandbox(target, {"on": use.on, **own}, work)


def _try_a_failover(copy: MoveExamination) -> str:
    """Returns a clause that says why it was not tried; empty if the record has its verdict."""
    earlier, failover = [*copy.moves], all_moves()["failover"]
    if any(row.works == "no" for row in copy.record().moves):
        return "the application must change first"
    copy.moves = [failover]
    copy.engine.deadline -= _FAILING_OVER
    copy.copy.settler.deadline = copy.engine.deadline
    if copy.known.runs:
        copy.try_each()
    [row] = copy.record().moves
    copy.moves = earlier if row.works == "untried" else [*earlier, failover]
    return row.because if row.works == "untried" else ""


@remembering_options
def _saved(found: Diagnosis, question: Question, writes: WriteTests, *, resend: bool = False) -> Diagnosis:
    """``replay`` gets only the options of this call, since those of ``choose`` concern the simulation."""
    return writes.saved(found, question)


def _refuse_a_stopped_step(copy: MoveExamination) -> None:
    for step in copy.copy.journey.shown:
        reason, cure = reason_and_cure(step.seen.gap)
        if cure:
            raise SessionError(f"the journey cannot be measured: at {step.name}, {reason}. {cure}")


def _measured(copy: MoveExamination, clock: _Clock, *, can_repeat: bool) -> Measurement:
    try:
        clock.allow(math.inf)  # the measurement keeps its own deadline
        measured = measure(copy, clock.deadline(_MEASURING)) if can_repeat else None
    except OBSTACLES as why:
        raise SessionError(f"the journey cannot be measured: {why}") from None
    if not measured or not measured.costs:
        why_not = next(iter(copy.gaps), "no request succeeds when it is sent again")
        raise SessionError(f"the journey cannot be measured: {why_not}")
    return measured


def _describe(
    copy: MoveExamination, measured: Measurement, rate: float, logged: Counter[str], *, assumes: bool
) -> tuple[Path, list[str], Today]:
    """The new file, the doubts for the answer, and the programs that use only one core."""
    mix = (
        mix_of(logged, measured.costs) if logged else Counter({n: measured.counts[n] for n in measured.costs})
    )
    if not mix:
        raise BadUse("--mix: the journey has none of the requests in this log")
    if assumes:
        mix = usual_mix(mix, groups_of(measured))
    stores, workers = copy.observer.stores.names, copy.subject.workers
    requests = [
        observed(redacted(n), weight, measured.costs[n], stores, workers) for n, weight in mix.items()
    ]
    description = copy.subject.description
    doubts = [
        *(_about_the_mix(measured, mix, rate) if assumes else ()),
        *_production(description),
        *_doubts(measured, mix, logged),
    ]
    memory = ", ".join(f"{service} {size:.0f} MB" for service, size in measured.memory_mb.items())
    notes = [
        "Measured by polyarch choose."
        + ("" if assumes else f" The mix is that of the {'log' if logged else 'journey'}."),
        *_ASSUMED,
        *(
            f"{name} computed its costliest read on only one core. With more processes, raise its cores."
            for name in measured.on_one_core
        ),
        *doubts,
        *(redacted(f"The time limit left unmeasured: {what}.") for what in measured.unmeasured),
        f"Add the memory of your code to each machine: {memory}.",
    ]
    file = _unused(private_folder(Path(description.root)), "application", ".yaml")
    seconds = {service: measured.mean(service, mix) for service in measured.memory_mb}
    alone = {name: measured.in_one_process(name, mix) for name in measured.on_one_core}
    modules = {name: {"cores": round(seconds[name] / held, 2)} for name, held in alone.items() if held}
    keys = {lock.data: lock.rows for cost in measured.costs.values() if (lock := cost.lock) and lock.rows}
    text = draft(
        description.name,
        requests,
        notes,
        wanted_rate=rate,
        modules=modules,
        keys=keys,
        max_connections=connection_limit(copy),
    )
    write_file(file, text, outputs.NEW)
    return file, doubts, Today(alone)


def _doubts(measured: Measurement, mix: Counter[str], logged: Counter[str]) -> Iterator[str]:
    if lacking := [name for name in measured.counts if name not in measured.costs]:
        yield redacted(f"These cannot be repeated, so their costs are left out: {some(lacking)}.")
    if measured.is_compiling:
        yield "The JVM was still compiling, so the cost was still falling, and fewer servers may do."
    elif measured.falling:
        yield (
            f"The cost was still falling when it was measured (by {percent(measured.falling)} in the last "
            "half of the warm-up), so fewer servers may do."
        )
    for name, cost in measured.costs.items():
        if (lock := cost.lock) and lock.rows and name in mix:
            yield redacted(
                f"{name} keeps a row of {lock.table} locked for {1e3 * lock.seconds:,.0f} ms, and all users "
                f"share its {counted(lock.rows, 'row')}. Commit sooner, or raise its keys if it has more."
            )
    if measured.cold:
        yield redacted(
            f"These work once after each start, so their times may be too long: {some(measured.cold)}."
        )
    if logged.total() > mix.total():
        yield f"The journey lacks {percent(1 - mix.total() / logged.total())} of the log's requests."
    if measured.speed_spread > UNSTEADY:
        yield (
            f"The speed of this machine varied by a factor of {measured.speed_spread:.1f}, so the times are "
            "averages, and another measurement may give another size."
        )


def _about_the_mix(measured: Measurement, mix: Counter[str], rate: float) -> Iterator[str]:
    """The assumed mix, and how far the plan depends on it."""

    def cores(weights: Counter[str]) -> str:
        busy = rate * sum(measured.mean(service, weights) for service in measured.memory_mb)
        return f"{float(f'{busy:.2g}'):,g}"

    groups, shares = groups_of(measured), Counter[str]()
    for kind, weight in mix.items():
        shares[groups[kind]] += weight
    if len(mix) == 1:
        return
    assumed = several(f"{percent(shares[group] / mix.total())} {group}" for group in USUAL if shares[group])
    if not shares[LOGINS]:
        assumed = assumed.replace("other ", "")
    costliest = max(mix, key=lambda kind: sum(map(measured.costs[kind].mean, measured.memory_mb)))
    shown = Counter({kind: measured.counts[kind] for kind in mix})
    others = [f"{cores(shown)} with the mix of your journey"] if len(shares) > 1 else []
    others.append(f"{cores(mix + Counter({costliest: mix[costliest]}))} with twice as many {costliest}")
    yield redacted(
        f"The traffic is assumed to be {assumed}, which keeps {cores(mix)} cores busy. It would be "
        f"{', and '.join(others)}. Give an access log with --mix."
    )


def _pools(choice: Choice) -> Iterator[str]:
    """One use cannot show how many connections a pool may open."""
    best = choice.best
    if not (best and best.database) or best.parameters.get("pooler"):
        return
    machines = sum(role.machines for role in best.roles.values() if role.kind in ("server", "consumer"))
    if machines > 1:
        limit = best.database.max_connections
        yield (
            f"The database accepts {limit:,} connections, so the pools of all processes on one server may "
            f"open at most {int(_USABLE * limit / machines):,} together."
        )


def _production(description: Description) -> Iterator[str]:
    programs = (service for service in description.services if not service.what)
    if names := [service.name for service in programs if is_for_development(service.command)]:
        yield f"The command of {several(names)} looks like a development server, which may be much slower."


def _unused(folder: Path, stem: str, suffix: str) -> Path:
    """The user may have edited an earlier file."""
    names = itertools.chain([stem + suffix], (f"{stem}-{n}{suffix}" for n in itertools.count(2)))
    return next(Path(os.path.relpath(folder / name)) for name in names if not os.path.lexists(folder / name))


def _without_a_rewrite(file: Path, architectures: Any) -> tuple[Any, dict[str, int]]:
    """The architectures to search, unless the user has named some; and the parts to keep out of them."""
    with one_line():
        job = cast("Any", resolve.job(file).kind)
        kinds = job.application.requests
        programs = {step.subject for kind in kinds for step in kind.steps if step.action == "compute"}
        left_out = ["functions"] if len(programs) > 1 else ["functions", "services"]
        styles = architectures or [style for style in job.candidates if style not in left_out]
        offered = {name for chosen in contestants(job, styles) for name in chosen.kind.parameters}
    return styles, {name: value for name, value in _REWRITES.items() if name in offered}
