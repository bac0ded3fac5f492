"""``choose``: the architecture and the size with the fewest cores that meet the targets."""

from __future__ import annotations

import dataclasses
import math
import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

import msgspec

from polyarch.api.background import Progress
from polyarch.api.breaking import check_use
from polyarch.api.wording import in_words
from polyarch.choosing.studies.plans import contestants
from polyarch.choosing.studies.sizing import Wanted, search
from polyarch.core.durations import parse_duration
from polyarch.core.job import Job
from polyarch.core.suggestions import shell_line
from polyarch.core.system import Architecture
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import targets
from polyarch.experiment.results.choice import Choice
from polyarch.experiment.results.profile import source_of_costs
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.applications import described_job
from polyarch.experiment.settings.checks import integer, one_line
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.options import workers as parse_workers
from polyarch.experiment.settings.resolve import Chosen
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.workers.pool import spread_over
from polyarch.own_systems.readers.detect import is_system
from polyarch.report.choice.choosing import choice_answer

if TYPE_CHECKING:
    from polyarch.api.showing import Browse
    from polyarch.choosing.search.search import Needs


class _Default(int):
    """A default that can be told from the same number given by the caller."""


_MOST_CORES = _Default(64)
_MOST_RATE = 100_000
_TIME_LIMIT = 1800.0


def choose(
    job: str | Path | type[Job] | Job,
    architectures: str | Path | type[Architecture] | Architecture | Sequence[Any] = (),
    *,
    rate: float | None = None,
    expect: str | Sequence[str] = (),
    survive: Literal["none", "any"] | None = None,
    most_cores: int = _MOST_CORES,
    seed: int = 0,
    duration: float | None = None,
    latency: str | None = None,
    bandwidth: float | str | None = None,
    handler_cost: str | None = None,
    disk_sync: str | None = None,
    profile: str | Path | None = None,
    workers: int | str | None = None,
    view: bool | Callable[[str], None] = False,
    browse: bool | Browse = False,
    tests: str | None = None,
    on: Literal["local", "docker"] | None = None,
    resend: bool = False,
    mix: str | Path | None = None,
    time_limit: float | str | None = None,
    progress: Progress | None = None,
    **parameters: Any,
) -> Choice:
    """Search the architectures and their sizes in the simulator for the fewest cores that meet the targets.

    A system is enough if it keeps up with ``rate`` (by default the job's), has no part that is 90 % busy,
    gives right results and meets the targets in ``expect``.  ``survive="any"``: it must also carry the load
    after the loss of any one process.  ``architectures``: by default all that offer the job; a parameter that
    is given is not searched.  ``most_cores``: the largest system to consider.  ``duration``: seconds of each
    load; with it the search has no limit of effort.  The other arguments are those of ``run``.

    Given the YAML description of an application, it generates the architectures, and finds the cheapest.  The
    arguments override the file, and ``most_cores`` applies only if it is given.  ``view``: serve a page on
    which the description can be changed, until Ctrl-C, and return its last answer; a function gets the
    page's address.

    Given your own system, it measures one use of it, writes a description, chooses among the architectures
    that need no rewrite, and checks that the application works in the winner.  With ``survive="any"``, it
    ends with a real failover.  ``break_`` explains ``browse``, ``tests``, ``on`` and ``resend``.  ``mix``:
    an access log with the shares of the requests, or ``"journey"``; by default, reads are common and logins
    are rare.  ``time_limit``: the answer comes by then (30 minutes), and names what is left ``unmeasured``.
    """
    with one_line():
        # A profile alone would put all processes on the machine that was measured.
        conditions = Conditions(
            on="sim", seed=seed, rate=rate, duration=duration, latency=latency, bandwidth=bandwidth,
            handler_cost=handler_cost, disk_sync=disk_sync, profile=profile,
            place="each" if profile is not None else None,
        )  # fmt: skip
        if survive not in (None, "none", "any"):
            raise BadUse(f"--survive takes any or none, not {survive!r}")
        limit = None if most_cores is _MOST_CORES else integer("most-cores", most_cores)

    def needs_for(work: Chosen[Any], styles: Any, values: Mapping[str, Any]) -> Needs:
        from polyarch.api.applications import needs_of

        with one_line():
            survives = None if survive is None else survive == "any"
            return needs_of(
                work, styles, conditions, values, expect=expect, survive=survives, most_cores=limit
            )

    if isinstance(job, str | Path) and _is_own_system(job):
        from polyarch.api.applications import choose_for
        from polyarch.api.examining import system_in
        from polyarch.api.planning import Use, check_needs, plan

        check_use(browse, tests, on, parameters)
        if view:
            raise BadUse("--view takes the description that choose writes for your system")
        if not conditions.rate:
            raise BadUse("for your own system, give its peak in requests per second, such as --rate 500")

        def chooser(file: Path, styles: Any, values: Mapping[str, Any], deadline: float) -> Choice:
            with one_line():
                work = resolve.job(file)
            needs = dataclasses.replace(needs_for(work, styles, values), deadline=deadline)
            with spread_over(1):  # a fork beside the threads of the running copy would be unsafe
                return choose_for(work, needs, None)

        check_needs(architectures, conditions, parameters, expect)
        use = Use(browse, tests, on, resend, mix, _seconds(time_limit))
        return plan(system_in(job), architectures, use, conditions.rate, parameters, chooser, progress)
    # A job may have parameters of these names.
    of_a_use = {
        "browse": browse,
        "tests": tests,
        "on": on,
        "resend": resend,
        "mix": mix,
        "time_limit": time_limit,
    }
    parameters |= {
        name: value for name, value in of_a_use.items() if value is not None and value is not False
    }
    with one_line():
        work = resolve.job(job)
        computing = parse_workers(workers)
        if view and not described_job(work.kind):
            raise BadUse("--view requires the description of an application, such as app.yaml")
    if described_job(work.kind):
        from polyarch.api.applications import choose_for

        needs = needs_for(work, architectures, parameters)
        if view:
            from polyarch.api.what_if import explore

            return explore(work, needs, architectures, parameters, limit, view)
        with spread_over(computing):
            return choose_for(work, needs, progress)
    with one_line():
        if (conditions.rate or 0) > _MOST_RATE:
            raise BadUse(f"--rate takes at most {_MOST_RATE:,} operations/s for choose, not {rate:,.0f}")
        given = contestants(work.kind, architectures)
        values, job_values = resolve.values_of(parameters, given, work)
        chosen = [
            Chosen(one.kind, {**one.kind.tuned, **own, **one.settings}) for one, own in zip(given, values)
        ]
        if not architectures:
            chosen = [one for one in chosen if not one.make({}).only_live] or chosen
        questions = [
            Question(
                one.make({}), work.make(job_values), seed=conditions.seed, rate=conditions.rate,
                duration=conditions.duration or 1.0, options=conditions.session("sim", work.kind),
            )
            for one in chosen
        ]  # fmt: skip
        for question in questions:
            resolve.check_question(question)
        wanted = Wanted(
            question=questions[0],
            duration=conditions.duration,
            targets=targets.parse(expect, work.kind, [one.kind for one in chosen]),
            survive=survive == "any",
            most_cores=integer("most-cores", most_cores, most=1024),
        )

    def told(choice: Choice) -> Choice:
        files = {one.kind.name: one.file for one in given}
        named = work.file or work.kind.name
        commands = _commands(choice, named, {**work.settings, **job_values}, conditions, files)
        costs = source_of_costs(wanted.question.options, wanted.question.job)
        if profile is not None:
            costs = f"Costs were measured: they come from {profile}."
        return msgspec.structs.replace(choice, answer=choice_answer(choice), costs=costs, commands=commands)

    with spread_over(computing):
        return in_words(lambda: search(chosen, wanted, progress or (lambda *_: None)), told)


def _seconds(time_limit: float | str | None) -> float:
    try:
        seconds = _TIME_LIMIT if time_limit is None else parse_duration(str(time_limit))
    except ValueError:
        seconds = 0.0
    if not 0 < seconds < math.inf:
        raise BadUse(f"--time-limit takes a duration such as 90s or 10min, not {time_limit!r}")
    return seconds


def _is_own_system(name: str | Path) -> bool:
    """A folder that is called like a job does not hide that."""
    return is_system(str(name)) or (os.path.isdir(name) and str(name) not in catalogue.jobs())


def _commands(
    choice: Choice, job: str, job_values: dict[str, Any], conditions: Conditions, files: dict[str, str]
) -> tuple[str, ...]:
    """The run that showed the winner to be enough, and its export.  ``files``: of architectures, by name."""
    best = choice.best
    if best is None:
        return ()
    name = files.get(best.architecture)
    used = dataclasses.replace(conditions, rate=choice.rate_per_s, duration=best.duration_s)
    usual = Conditions()
    load = {option: value for option, value in vars(used).items() if value != getattr(usual, option)}
    system, values = (name or best.architecture, job), {**best.parameters, **job_values}
    return (
        shell_line("run", *system, options={**values, **load, "expect": choice.targets}),
        shell_line("export", *system, options=values),
    )
