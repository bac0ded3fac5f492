"""``break``: use an application once, and each kind of write is tested."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from polyarch.api.background import Progress, performed, reporting
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import targets
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.settings.options import Conditions
from polyarch.own_systems.readers.detect import is_system

if TYPE_CHECKING:
    from polyarch.api.showing import Browse
    from polyarch.diagnosis.findings.record import Diagnosis, Finding


def break_(
    system: str | Path = ".",
    *,
    browse: bool | Browse = False,
    tests: str | None = None,
    explore: bool = False,
    as_: str | Sequence[str] | None = None,
    since: str | Path | None = None,
    all: bool = False,
    resend: bool = False,
    on: Literal["local", "docker"] | None = None,
    seed: int = 0,
    parts: str | Sequence[str] = (),
    fault_kinds: str | Sequence[str] = (),
    call: str | None = None,
    quick: bool = False,
    workers: int | str | None = None,
    time_limit: float | str | None = None,
    expect: str | Sequence[str] = (),
    baseline: str | Path | None = None,
    fail_on: Literal["error", "warning"] | None = None,
    junit: str | Path | None = None,
    summary: str | Path | None = None,
    sarif: str | Path | None = None,
    progress: Progress | None = None,
    confirmed: Callable[[Finding], None] | None = None,
    **parameters: Any,
) -> Diagnosis:
    """Test each kind of write of your own system with faults at its calls, retries and races.

    ``system`` is a Compose file, a Procfile, or the folder that has one.  With ``browse`` you use a private
    copy, and press Enter.  ``tests`` is a command that does so, at ``$POLYARCH_URL``.  Otherwise the requests
    are those of ``polyarch.yaml``.  Before each experiment, the stores are put back.

    If there are no requests, Polyarch explores the application: it signs up, sends its forms and its OpenAPI
    operations, and saves a short journey.  With ``explore``, it goes on from those that you have given.

    ``as_`` asks another question: whether the application works as ``replicas`` or ``functions``, behind a
    ``cdn``, with a ``read-replica`` or a ``pooler``, through a ``failover``, or in ``all`` of these.  The
    answer is in ``moves``.
    ``since`` asks whether the working tree can be rolled out while an old version runs: a Git revision, a
    folder or a Compose file.  ``moves`` then has the stages of that upgrade.

    Only your own use reaches the hosts under ``outside``, unless you pass ``resend``.  ``all`` adds
    the outages and events of ``run``, which also explains the other keywords.  ``confirmed`` is called with
    each finding as soon as it has been repeated.

    The ``exit_code`` is 1 for an error that the ``baseline`` lacks, or for a missed target of ``expect``.
    Otherwise it is 3 if anything is ``unjudged`` or ``undecided``, as when ``tests`` fails.  A finding that
    was shown to do users no lasting harm is a warning, and counts only with ``fail_on="warning"``.
    """
    from polyarch.api.examining import Examination, system_in
    from polyarch.api.exploring import Exploring, wants_an_exploration
    from polyarch.api.own_system import in_a_sandbox
    from polyarch.api.showing import Showing, until_enter
    from polyarch.api.upgrading import old_version_of
    from polyarch.api.writes import WriteTests
    from polyarch.diagnosis.findings.baseline import expectations

    check_use(browse, tests, on, parameters)
    if resend:
        parameters["resend"] = resend
    if as_ is not None and not "".join(as_).strip(", "):
        raise BadUse("--as takes architectures such as replicas,cdn, or all")
    if as_ and (all or fault_kinds or call):
        raise BadUse("--as makes its own experiments: give neither --all, --fault-kinds nor --call with it")
    if since is not None and (as_ or all or fault_kinds or call or parts):
        raise BadUse(
            "--since makes its own experiments: leave out --as, --all, --parts, --fault-kinds and --call"
        )
    target = system_in(system)
    if not is_system(resolve.without_settings(target)):
        raise BadUse(
            f"{target} is not a Compose file or a Procfile; to break an architecture, use polyarch check"
        )
    asked = Examination(
        quick=quick or not (all or fault_kinds or call), parts=parts, fault_kinds=fault_kinds, call=call,
        time_limit=time_limit, tests=None, baseline=baseline, fix=False, save_fix=None, junit=junit,
        summary=summary, sarif=sarif, workers=workers, fail_on=fail_on, moves=as_ or (),
    )  # fmt: skip

    def work(chosen: dict[str, Any]) -> Diagnosis:
        with one_line():
            conditions = Conditions(on=chosen.get("on") or on or "local", seed=seed)
            question = resolve.question(target, None, conditions, parameters)
            asked.check(question, examined=True)
            of_findings, others = expectations(expect)
            wanted = targets.parse(others, type(question.job), [type(question.architecture)])
        if not all and (of_a_load := [one for one in others if one not in of_findings]):
            raise BadUse(f"--expect {of_a_load[0]} is about a load, so it requires --all")
        shown = tests or (until_enter if browse is True else browse)

        def examined(tell: Progress | None) -> Diagnosis:
            asking, writes = reporting([question], tell)[0], WriteTests(None, confirmed, only=not all)
            if explore or (not shown and wants_an_exploration(asking)):
                exploring = Exploring(asking, shown or "")
                asking, writes = exploring.question, dataclasses.replace(writes, explored=exploring)
            elif shown:
                writes = dataclasses.replace(writes, showing=Showing(asking, shown, "--tests"))
            with old_version_of(asking, since) as older:
                return dataclasses.replace(asked, older=older).run(
                    asking, wanted if all else (), of_findings, None, writes
                )

        return performed(examined, question.runtime, progress)

    return in_a_sandbox(target, {"on": on, **parameters}, work)


def check_use(browse: object, tests: str | None, on: str | None, parameters: Mapping[str, Any]) -> None:
    """Refuse a way of showing a system that cannot work."""
    if sum(map(bool, (browse, tests is not None, parameters.get("ask")))) > 1:
        raise BadUse("give only one of --browse, --tests and --ask")
    if tests is not None and not tests.strip():
        raise BadUse("--tests takes a command, such as 'pytest e2e'")
    if on not in (None, "local", "docker"):
        raise BadUse(f"--on takes local or docker, not {on!r}")
