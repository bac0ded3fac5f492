"""``replicas``: each program has a second instance, with its own memory and files."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures import assets, clocks, live_pages, timers
from polyarch.diagnosis.checks.architectures.banners import about_banners, is_a_banner
from polyarch.diagnosis.checks.architectures.crossing import race_across
from polyarch.diagnosis.checks.architectures.findings import finding, some
from polyarch.diagnosis.checks.architectures.first_start import try_another_first_start
from polyarch.diagnosis.checks.architectures.http_caching import lifetime
from polyarch.diagnosis.checks.architectures.local_state import Suspect, explain, try_without_files
from polyarch.diagnosis.checks.architectures.move import Move
from polyarch.diagnosis.checks.architectures.plays import before, go_on, play, probe, rule_out_chance
from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged, late_writes
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import (
    BOTH,
    FIRST,
    SECOND,
    Fault,
    NoStart,
    Outcome,
    Outcomes,
    Restart,
    Restore,
    Send,
    StartAnew,
    Steps,
)
from polyarch.diagnosis.engine.steps import Report, Withhold
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.checkers.pages import order_difference, page_difference
from polyarch.diagnosis.oracle.checkers.wording import told
from polyarch.diagnosis.oracle.outages import counted
from polyarch.diagnosis.oracle.usual.facts import Place
from polyarch.runtimes.links.protocols.names import may_write

_PLACE = "On a second instance"
_ONE_TIMER = "Run the timer in one separate process, or let each instance claim its work atomically first."
_STARTS = 4
"""New copies in which a collision must show again.  One instance may be up well before the other."""


class _Shadowed(NamedTuple):
    """A run in which the second instance has got each read too, but no write."""

    first: Outcomes
    second: Outcomes
    banners: dict[Shown, Difference]


def experiments(known: Unchanged) -> Steps[str]:
    """See ``Move.experiments``."""
    if not (yield from can_run_together(known)):
        return ""
    runs = yield from _shadowed(known, known.steps)
    suspects = [suspect for step in runs.second if (suspect := _suspect(known, runs, step))]
    for step in reversed(known.compared):  # so that it has seen no earlier write
        if not step.is_read and (difference := (yield from probe(known, runs.first[step], SECOND))):
            suspects.append(Suspect(runs.first[step], difference))
    affected = yield from explain(known, suspects, partial(_repeat, known), _PLACE)
    if runs.banners:
        yield Report(about_banners([*runs.banners.values()]))
    yield from try_without_files(known, runs.first, affected | runs.banners.keys(), _PLACE)
    yield from try_another_first_start(known, runs.first, affected | runs.banners.keys(), _PLACE)
    affected |= yield from _jobs(known, runs.first)
    if not (yield from _timers(known)):
        yield from clocks.outlive_leases(known)
    if not affected:
        yield from clocks.disagree_on_the_time(known)
        yield from _assets(known)
        yield from _live_pages(known)
    yield from _first_start(known)
    races = yield from _races(known, affected)
    return f"two instances agree in {counted(len(known.compared), 'step')}; {races}"


def can_run_together(known: Unchanged) -> Steps[bool]:
    """Start both instances.  If that fails, it is reported."""
    for _ in range(2):
        try:
            yield Restart(known.start, BOTH)
            return True
        except NoStart as error:
            service, cause = error.service, error.cause
    yield Restart(known.start)  # the control
    yield Report(
        finding(
            (),
            kind="stuck",
            cause="no-second-start",
            service=service,
            title="A second instance does not start",
            evidence=f"One instance of {service} starts, but two do not: {cause.rstrip('.')}.",
            advice="If it locks a file or a queue in a volume, move that to a server that all instances use.",
        )
    )
    yield Withhold("nothing else could be tried without a second instance")
    return False


# -- state in one instance --------------------------------------------------------------------------------


def _shadowed(known: Unchanged, steps: Sequence[Shown], last: Shown | None = None) -> Steps[_Shadowed]:
    """Taking turns would miss an outdated copy: both must have read before one writes.  ``last``: a write
    that the second instance gets too."""
    runs = _Shadowed({}, {}, {})
    for step in steps:
        if step.is_read or step is last:
            aside = runs.second[step] = yield from Send(step, SECOND, is_aside=True)
            if aside.seen.changes or not step.is_read:
                yield Restore(aside.before)
        runs.first[step] = yield from Send(step, FIRST)
        if step.is_read:
            usual, other = runs.first[step], runs.second[step]
            earlier = [runs.second[old].page for old in _earlier(runs, step)]
            if (yield from is_a_banner(known, usual, other, earlier)):
                runs.banners[step] = Difference(other, page_difference([usual.page], other.page))
    return runs


def _earlier(runs: _Shadowed, step: Shown) -> list[Shown]:
    """The reads of the same page before it."""
    return [old for old in runs.second if old.at < step.at and old.sent.target == step.sent.target]


def _repeat(known: Unchanged, step: Shown) -> Steps[Suspect | None]:
    yield Restart(known.start, BOTH)
    return _suspect(known, (yield from _shadowed(known, [*before(known, step), step], step)), step)


def _suspect(known: Unchanged, runs: _Shadowed, step: Shown) -> Suspect | None:
    if step in runs.banners:
        return None
    usual, outcome = runs.first[step], runs.second[step]
    difference = known.difference(outcome, usual)
    is_doubled = len(late_writes(outcome.seen)) > len(known.late_writes(step)) > 0
    if is_doubled and not (difference and difference.page):
        return None  # both have taken up its job, which has an experiment of its own
    earlier = _earlier(runs, step)
    if step.is_read and (lifetime(outcome.response) or 0) > 0:  # it may be as old as it says
        pages = ([sample.page for sample in (runs.first[old], *known.samples(old))] for old in earlier)
        if any(not page_difference(samples, outcome.page) for samples in pages):
            return None
    if not difference and any(_is_unchanged(outcome, runs.first[old], runs.second[old]) for old in earlier):
        # A value that varies between runs, such as a token, can be outdated too, and so can an order.
        page = page_difference([usual.page], outcome.page)
        page = page or order_difference([one.page for one in (usual, *known.samples(step))], outcome.page)
        difference = Difference(outcome, page) if page else None
    return Suspect(usual, difference) if difference else None


def _is_unchanged(outcome: Outcome, *earlier: Outcome) -> bool:
    """Whether it shows exactly what both instances have shown before."""
    pages = ([old.page] for old in earlier)
    return not any(page_difference(old, outcome.page) or order_difference(old, outcome.page) for old in pages)


def _assets(known: Unchanged) -> Steps[None]:
    """A program may build them when it first renders a page, so the second instance gets none."""
    if not any(assets.assets_of(known.samples(step)[0]) for step in known.compared):
        return
    yield Restart(known.start, BOTH)
    run = yield from go_on(known.steps)
    if missing := (yield from assets.missing_asset(run.values(), FIRST, SECOND)):
        page = missing.page.step
        found = finding(
            (),
            cause=assets.CAUSE,
            service=page.service,
            title="A page's script or style sheet is in one instance",
            evidence=f"{page.name} loads {missing.path}, for which a second instance {missing.clause}.",
            advice="Build these files into the image, or serve them from a store that all instances share.",
        )
        yield Report(replace(found, request=page.name, pages=(page.name,)))


def _live_pages(known: Unchanged) -> Steps[None]:
    if not any(step.is_stream for step in known.compared):
        return
    yield Restart(known.start, BOTH)
    if missed := (yield from live_pages.missed_message(known.steps, FIRST, SECOND)):
        stream, write = missed.stream.name, missed.write.name
        found = finding(
            (),
            cause=live_pages.CAUSE,
            service=missed.stream.service,
            title="A live page misses what another instance does",
            evidence=f"{stream} gets a message for {write} only if the same instance serves both.",
            advice="Publish such messages through Redis or the database, and let every instance subscribe.",
        )
        yield Report(replace(found, request=stream, pages=(stream, write)))


# -- work that both do ------------------------------------------------------------------------------------


def _jobs(known: Unchanged, run: Outcomes) -> Steps[set[Shown]]:
    """Hold the work after each answer until the other instance's timer has had its turn.  Any step that the
    mere presence of that instance has changed is tried too."""
    late = {step.name: step for step in reversed(known.compared) if known.late_writes(step)}.values()
    slow: Outcomes = {}
    if late:
        slow = yield from _with_slow_jobs(known, late, BOTH)
    outcomes = (outcome for step in known.compared for outcome in (run[step], slow.get(step)) if outcome)
    suspects = {outcome.step: outcome for outcome in outcomes if known.difference(outcome)}
    yield from rule_out_chance(known, [*suspects.values()])
    for step, suspect in suspects.items():
        if not known.difference(suspect):
            continue
        if known.late_writes(step):
            alone = (yield from _with_slow_jobs(known, [step], (FIRST,)))[step]
        else:  # the clock may have changed all later pages too
            known.runs.append((yield from play(known)))
            alone = known.runs[-1][step]
        if not (first := known.difference(suspect, alone)):
            continue
        again = yield from _with_slow_jobs(known, [step], BOTH)
        difference = known.difference(again[step], alone)
        if difference and (difference.page or difference.rows.keys() & first.rows.keys()):
            yield Report(_about_a_job(known, difference))
            return {step}
        yield Withhold(f"{step.name} differed once beside a second instance, but not again")
        break
    return set()


def _with_slow_jobs(known: Unchanged, slow: Collection[Shown], instances: tuple[int, ...]) -> Steps[Outcomes]:
    """Play the journey up to the last of these steps."""
    last = max(slow, key=lambda step: step.at)
    run: Outcomes = {}
    yield Restart(known.start, instances)
    for step in *before(known, last), last:
        held = known.late_writes(step)[:1] if step in slow else []
        run[step] = yield from Send(step, FIRST, tuple(Fault(call, RACE) for call in held))
    return run


def _about_a_job(known: Unchanged, difference: Difference) -> Finding:
    evidence = f"While a second instance runs, {difference.clause}. That instance got no request"
    if late := known.late_writes(difference.step):
        return finding(
            [difference],
            kind="twice",
            cause="both-do-the-job",
            call=late[0],
            advice=_ONE_TIMER,
            title="Both instances take up the same job",
            evidence=f"{evidence}, so its timer or worker took part.",
        )
    return finding(
        [difference],
        cause="second-instance-interferes",
        title="A second instance changes the data",
        evidence=f"{evidence}.",
        advice="Move what each start or timer writes into one separate process.",
    )


def _timers(known: Unchanged) -> Steps[bool]:
    """Returns whether one does its work in each instance, or in none."""
    yield from timers.account_for(known, known.programs)
    kinds = [kind for kind in timers.kinds_of_work(known) if kind.verb in ("insert", "rise", "fall")]
    for _ in range(2):
        if not kinds:
            return False
        alone = yield from timers.idle_work(known, (FIRST,))
        both = yield from timers.idle_work(known, BOTH)
        kinds = [kind for kind in kinds if alone[kind] and not 0 < both[kind] <= timers.DOUBLED * alone[kind]]
    for kind in kinds:
        clause = told(kind, frozenset(), alone[kind], both[kind])
        yield Report(
            finding(
                (),
                kind="twice" if both[kind] else "lost",
                cause=f"both-timers {kind.place}",
                service=timers.owner(known, kind),
                title=f"A timer runs in {'each' if both[kind] else 'neither'} instance",
                advice=_ONE_TIMER,
                evidence=f"With two idle instances, {clause} when the timer fires.",
            )
        )
    return bool(kinds)


def _first_start(known: Unchanged) -> Steps[None]:
    """Both may find an empty database, and both fill it."""
    alone = known.beginning
    if not any(alone.values()):
        return
    tables, times = [*alone], 0
    for _ in range(_STARTS):
        both = yield from StartAnew(known.calls_at_start)
        if larger := [table for table in tables if both.get(table, 0) > alone[table] > 0]:
            tables, times = larger, times + 1
        if times != 1:
            break
    if times == 1:
        yield Withhold(f"{tables[0][1]} got more rows when two instances started at once, but only one time")
    if times < 2:
        return
    clause = f"{tables[0][1]} gets {both[tables[0]]} rows instead of {alone[tables[0]]}"
    # Each instance may also register itself, in a table that no request reads.
    calls = [call for step in known.steps for call in step.calls if not may_write(call.name)]
    readers = [call.caller for table in tables for call in calls if Place(*table).is_named_by(call)]
    yield Report(
        finding(
            (),
            kind="race",
            cause="both-start",
            service=[*readers, *known.programs][0],
            title="Both instances prepare the database",
            severity="error" if readers else "warning",
            evidence=f"When two instances start at once on empty stores, {clause}.",
            advice="Migrate and seed in a one-off task before the instances start, or under a database lock.",
        )
    )


def _races(known: Unchanged, affected: Collection[Shown]) -> Steps[str]:
    if failing := [step.name for step in known.steps if step in affected and not step.is_read]:
        yield Withhold(f"races between the instances need a repair of {some(failing)} first")
        return ""
    if not (writes := [step for step in known.compared if not step.is_read]):
        return "there is no write to race"
    yield Restart(known.start, BOTH)
    run = yield from go_on(known.steps)
    crossed = yield from race_across(run, [write for write in known.writes if write in writes], known.scope)
    for race in crossed.findings:
        evidence = f"{race.evidence} That needs two instances: within one, this overlap ends as it should."
        yield Report(
            replace(
                race,
                cause=f"race-across {race.request}",
                title="Requests take turns only within one process",
                evidence=evidence,
                pages=tuple(dict.fromkeys(filter(None, [race.request, race.other]))),
            )
        )
    if crossed.undecided:
        yield Withhold(f"races of {some(crossed.undecided)} have no verdict; break without --as says why")
        return ""
    if not crossed.overlaps:
        return "no write makes a call at which it could be raced"
    return f"no new race in {counted(crossed.overlaps, 'overlap')}"


MOVE = Move("replicas", 1, experiments, cost=3, needs_spares=True)
