"""``pooler``: PgBouncer gives each transaction another session.

The control is the same PgBouncer in session mode.  What fails only in transaction mode needs the state of a
session.  The server's errors say which state that is; without any, all that the application left there is
named."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence
from functools import partial

from polyarch.diagnosis.checks.architectures.databases import attached_poolers
from polyarch.diagnosis.checks.architectures.findings import finding, some
from polyarch.diagnosis.checks.architectures.move import Move
from polyarch.diagnosis.checks.architectures.plays import play
from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import Attach, Detach, NoStart, Restart, Send, Steps
from polyarch.diagnosis.engine.steps import Remark, Report, Require, Withhold
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.outages import counted
from polyarch.own_systems.products.catalogue.postgresql.pooler import Mode, about_prepared_statements
from polyarch.own_systems.products.catalogue.postgresql.session_state import Feature, SessionState

_WORDS: dict[Feature, tuple[str, str]] = {
    "setting": (
        "A later transaction loses {setting}",
        "Use SET LOCAL in each transaction, or ALTER ROLE … SET for a constant value.",
    ),
    "lock": (
        "Advisory locks stay in other sessions",
        "Use pg_advisory_xact_lock within one transaction, and run migrations on a direct connection.",
    ),
    "cursor": (
        "Cursors outlive their transactions",
        "Read each cursor within one transaction. In Django, set DISABLE_SERVER_SIDE_CURSORS.",
    ),
    "listen": ("Notifications do not reach LISTEN", "Give the listener a direct connection."),
    "prepared": (
        "Prepared statements stay in other sessions",
        "Turn them off in the driver. From version 1.21 on, PgBouncer can carry a driver's named "
        "statements along (max_prepared_statements), but not those of PREPARE.",
    ),
    "unnamed": (
        "The driver splits a statement between sessions",
        "Have the driver send both together. With Go's lib/pq, set binary_parameters=yes.",
    ),
    "temporary": (
        "Temporary tables stay in other sessions",
        "Create and use each within one transaction, with ON COMMIT DROP.",
    ),
    "startup": (
        "The pooler refuses a connection's parameters",
        "Remove them from the connection's settings, and use ALTER ROLE … SET.",
    ),
}
_FURTHER_RUNS = 3
"""A result that comes every other time then stays unseen in all undisturbed runs once in 64 cases."""
_SILENT: tuple[Feature, ...] = "setting", "lock", "listen"
"""These can go wrong without any error."""


@dataclasses.dataclass
class _Pass:
    """The journey behind a new PgBouncer."""

    pooler: str
    state: SessionState
    no_start: NoStart | None = None
    differences: dict[Shown, Difference] = dataclasses.field(default_factory=dict)
    missed: dict[Shown | None, set[Feature]] = dataclasses.field(default_factory=dict)
    """What the server's errors were about, by step; under None, during the start."""
    spoiled: list[str] = dataclasses.field(default_factory=list)
    """The steps after a failed write, which say nothing."""


def experiments(known: Unchanged) -> Steps[str]:
    """See ``Move.experiments``."""
    first = yield from _behind(known, "transaction")
    explained: set[Feature] = set()
    if first.no_start or first.differences:
        explained = yield from _explain(known, first)
    elif not first.state.statements:
        yield Withhold("no statement has passed through the pooler")
    doubts = [feature for feature in _doubtful(first.state) if feature not in explained]
    for feature in doubts:
        yield Report(_without_a_symptom(known, first, feature))
    yield Remark(f"This was {first.pooler}. {about_prepared_statements(first.state.pooler_version)}")
    if doubts:
        yield Require(f"nothing depends on {_uses(first.state, doubts)} in a later transaction")
    return f"{counted(len(known.compared), 'step')} went as usual behind PgBouncer"


def _behind(known: Unchanged, mode: Mode) -> Steps[_Pass]:
    pooler = yield from Attach(partial(attached_poolers, known, mode))
    done = _Pass(pooler.name, pooler.state)
    try:
        yield Restart(known.start)
    except NoStart as error:
        done.no_start = error
    done.missed[None], is_spoiled = {*done.state.errors}, False
    for at, step in enumerate(() if done.no_start else known.steps):
        earlier = len(done.state.errors)
        outcome = yield from Send(step)
        done.missed[step] = {*done.state.errors[earlier:]}
        if not (difference := known.difference(outcome)):
            continue
        if is_spoiled and not done.missed[step]:
            done.spoiled.append(step.name)
        else:
            done.differences[step] = difference
        if not outcome.page.status:  # every further step might hang as well
            done.spoiled += [later.name for later in known.steps[at + 1 :]]
            break
        is_spoiled |= not outcome.page.is_accepted or bool(difference.rows)
    yield Detach()
    return done


def _explain(known: Unchanged, first: _Pass) -> Steps[set[Feature]]:
    """Returns the features that it has reported."""
    known.runs.append((yield from play(known)))  # the clock may have changed a page
    suspects = [step for step, found in first.differences.items() if known.difference(found.outcome)]
    if not suspects and not first.no_start and not first.spoiled:
        return set()
    unclear: set[Shown] = set()
    if "startup" not in first.state.errors:  # that is refused in every mode
        control = yield from _behind(known, "session")
        if control.no_start or control.differences:
            symptom = control.no_start or next(iter(control.differences.values())).clause
            yield Withhold(f"even in session mode, and without TLS, {symptom}")
        if control.no_start or any(
            not found.outcome.page.is_accepted for found in control.differences.values()
        ):
            return set()
        unclear = {*control.differences}
    # Timers take turns too, so another step may be the one that meets the wrong session now.
    again = yield from _behind(known, "transaction")
    for step in (step for step in unclear if not again.missed.get(step)):
        again.differences.pop(step, None)
    yield from _drop_chance(known, again)
    if not again.no_start and not again.differences:
        yield Withhold("the journey differed once, but not when that was repeated")
        return set()
    causes: dict[tuple[Feature, ...], list[Difference]] = {}
    for step, difference in again.differences.items():
        causes.setdefault(_causes(again, step), []).append(difference)
    if again.no_start:
        causes[_causes(again, None)] = []
        yield Withhold("the failed start hides any further cause")
    if again.spoiled:
        yield Withhold(f"an earlier failure hides any further cause in {some(again.spoiled)}")
    for features, differences in causes.items():
        yield Report(_error(again, features, differences))
    return {feature for features in causes for feature in features}


def _drop_chance(known: Unchanged, done: _Pass) -> Steps[None]:
    """Rows alone are weak evidence, since their number may depend on random ids."""
    for _ in range(_FURTHER_RUNS):
        weak = [found for step, found in done.differences.items() if not found.page and not done.missed[step]]
        if not weak:
            return
        known.runs.append((yield from play(known)))
        for found in weak:
            if not known.difference(found.outcome):
                del done.differences[found.step]


def _causes(done: _Pass, step: Shown | None) -> tuple[Feature, ...]:
    if missed := done.missed[step]:
        return tuple(sorted(missed))
    if "startup" in done.state.errors:
        return ("startup",)
    return tuple(feature for feature in _SILENT if feature in done.state.used)


def _doubtful(state: SessionState) -> Iterator[Feature]:
    return (f for f in _WORDS if f in state.errors or (f in _SILENT and f in state.used))


def _title(state: SessionState, feature: Feature) -> str:
    is_single = len(state.used.get(feature, ())) == 1
    return _WORDS[feature][0].format(setting=_uses(state, [feature]) if is_single else "its settings")


def _uses(state: SessionState, features: Sequence[Feature]) -> str:
    return some(
        f"SET {name}" if feature == "setting" else name
        for feature in features
        for name in sorted(state.used.get(feature, ()))
    )


def _error(done: _Pass, features: Sequence[Feature], differences: Sequence[Difference]) -> Finding:
    evidence = f"Behind {done.pooler} in transaction mode, {done.no_start or differences[0].clause}."
    if "startup" not in features:
        evidence += " In session mode, it works."
    if features:
        evidence += f" The application uses {_uses(done.state, features)}."
    title = _title(done.state, features[0]) if len(features) == 1 else "Transactions depend on their session"
    advice = " ".join(_WORDS[feature][1] for feature in features)
    return finding(
        differences, cause=" ".join(["session", *features]), title=title, evidence=evidence,
        advice=advice or "Keep nothing in a session between transactions, or use session mode.",
        service=done.no_start.service if done.no_start else "",
    )  # fmt: skip


def _without_a_symptom(known: Unchanged, done: _Pass, feature: Feature) -> Finding:
    """A lock that a request cannot release blocks a later one, whether or not the journey has that."""
    steps = [step for step, missed in done.missed.items() if step and feature in missed]
    uses = _uses(done.state, [feature])
    evidence = f"The application uses {uses}, which {done.pooler} may leave in another session."
    is_certain = feature == "lock" and bool(steps)
    if is_certain:
        evidence += f" PostgreSQL refused to release the lock during {some(step.name for step in steps)}."
    else:
        evidence += " No page or row of the journey was shown to depend on it."
    return finding(
        (), kind="stuck" if is_certain else "risk", severity="error" if is_certain else "warning",
        cause=f"session {feature}", title=_title(done.state, feature), evidence=evidence,
        advice=_WORDS[feature][1], service=(steps or known.steps)[0].service,
    )  # fmt: skip


MOVE = Move("pooler", 5, experiments, cost=1)
