"""Evaluates the user's invariants before any fault and after each recovery."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import os
import re
import time
from collections import Counter
from pathlib import Path

from msgspec.structs import replace

from polyarch.core import Verdict
from polyarch.core.printable import printable
from polyarch.core.redaction import redacted_data, redacted_field
from polyarch.diagnosis.copy.durations import INVARIANT_STALLS, LONGEST_INVARIANT, POLL
from polyarch.diagnosis.copy.observing.stores import Stores
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.project_lock import turn
from polyarch.diagnosis.findings.of_outages import Repeat
from polyarch.diagnosis.findings.record import INVARIANT, Diagnosis, Finding
from polyarch.diagnosis.oracle.outages import counted
from polyarch.own_systems.description.invariants import URL, Invariant, invariants_in, port_variable
from polyarch.own_systems.description.settings import variables_beside
from polyarch.own_systems.products.feeds.sql import Sql
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError

NO_FAULT = "no fault was injected"


class _Unknown(Exception):
    """An invariant cannot be evaluated."""


@dataclasses.dataclass
class _State:
    invariant: Invariant
    wrong: Counter[str] = dataclasses.field(default_factory=Counter)
    """The rows of the latest evaluation, or one entry if the command failed."""
    output: str = ""
    breaches: list[tuple[int, Finding]] = dataclasses.field(default_factory=list)
    """Each with the number of its experiment, or -1 if no fault came before."""
    final: int = 0
    """The number of breaches that can no longer be withdrawn."""
    recoveries: int = 0
    error: str = ""


class Invariants:
    """The invariants of a running system."""

    def __init__(self, stores: Stores, repeat: Repeat = lambda part, way: "") -> None:
        self.stores, self.subject, self.repeat = stores, stores.subject, repeat
        self.states = [_State(one) for one in invariants_in(self.subject.description)]
        self.variables: dict[str, str] = {}
        self.remarks: list[str] = []
        self.written = {*stores.names}
        """The stores that requests may change."""
        self._looked = False
        self.is_rewound = False
        """Whether the stores are put back after each look, so that nothing heals and nothing lasts."""

    def begin(self) -> None:
        """Evaluate them before any fault, and forget earlier breaches."""
        self.states = [_State(state.invariant) for state in self.states]
        self.look(self.blame(self.subject.system.front_service, "", "Without any fault"), -1)
        self._looked = False

    def after(self, part: str, way: str) -> None:
        """An experiment that can name its fault more exactly has called ``look`` itself."""
        if not self._looked and way not in ("retry", "race"):
            self.look(self.blame(part, way, f"After the {way} of {part}"))
        self._looked = False

    def blame(self, part: str, way: str, when: str) -> Finding:
        """The beginning of a finding."""
        repeat = self.repeat(part, way or "crash")
        return Finding(
            kind="partial", part=part, fault=way or "none", evidence=when, repeat=repeat, advice=""
        )

    def look(self, blamed: Finding, experiment: int = 0) -> None:
        """Evaluate all invariants.  What is newly wrong completes the ``blamed`` finding."""
        self._looked = True
        for state in self.states:
            if self.is_rewound and state.breaches:
                continue
            self.subject.phase("checking the invariants")
            was_wrong = bool(state.wrong)
            new = self.subject.wait(functools.partial(self._newly_wrong, state))
            state.recoveries += experiment >= 0 and not state.error
            if new:
                shown = state.output or f"it returns {counted(new.total(), 'row')}, such as {min(new)[:200]}"
                evidence = f'{blamed.evidence}, the invariant "{state.invariant.name}" is broken: {shown}.'
                advice = "Make the writes that it relates atomic, or let a later step complete or undo them."
                if experiment < 0:
                    advice = "Look for a race between requests, or for initial data that breaks it."
                found = replace(blamed, cause=INVARIANT, evidence=evidence, advice=advice)
                state.breaches.append((experiment, found))
                state.final += self.is_rewound
            elif not state.wrong:  # the work was only late, unless a broken store has lost the evidence
                if blamed.part in self.stores.names and not blamed.call and was_wrong:
                    state.final = len(state.breaches)
                del state.breaches[state.final :]

    async def excuse(self, when: str) -> None:
        """Keep what an undisturbed repetition has broken from being blamed on the next experiment."""
        for state in self.states:
            if await self._newly_wrong(state) and not state.breaches:
                self.remarks.append(
                    f'the invariant "{state.invariant.name}" is broken if {when}, without any fault'
                )

    async def _newly_wrong(self, state: _State) -> Counter[str]:
        begin = progress = time.monotonic()
        latest: tuple[Counter[str], dict[str, int]] = Counter(), {}
        while True:
            try:
                wrong, state.error = await (self._rows if state.invariant.sql else self._run)(state), ""
            except _Unknown as error:
                state.error = str(error)
                return Counter()
            new, now = wrong - state.wrong, time.monotonic()
            if wrong.total() <= state.wrong.total():  # the values of a row that was wrong before have changed
                new.clear()
            if not new or now > min(progress + INVARIANT_STALLS, begin + LONGEST_INVARIANT):
                state.wrong = wrong
                return new
            before, latest = latest, (wrong, await self.stores.waiting())
            progress = progress if latest == before else now
            await pause(POLL)

    async def _rows(self, state: _State) -> Counter[str]:
        """The rows from every database in which the query is valid."""
        one, answers, errors = state.invariant, [], []
        for service in one.services:
            if not isinstance(reader := await self.stores.reader(service), Sql):
                raise _Unknown(f"{service} could not be looked into")
            databases = [one.database]
            with contextlib.suppress(Exception):  # the query then fails in the same way
                databases = databases if one.database else await reader.databases()
            for database in databases:
                try:
                    answers.append(await reader.query(database, one.sql))
                except Exception as error:  # each library has its own
                    errors.append(_printable(str(error)) or type(error).__name__)
            await reader.close()
        if not answers:
            raise _Unknown(errors[0] if errors else "no database was found")
        return Counter(
            _printable(", ".join(f"{k} = {redacted_field(k, str(v))}" for k, v in row.items()))
            for rows in answers
            for row in rows
        )

    async def _run(self, state: _State) -> Counter[str]:
        janitor = self.subject.janitor
        (log := janitor.folder / "invariant.txt").unlink(missing_ok=True)
        self.variables = self.variables or await self._addresses()
        words, folder = ("/bin/sh", "-c", state.invariant.command), Path(self.subject.description.root)
        known = variables_beside(Path(self.subject.description.file), os.environ)
        used = {name: known[name] for name in re.findall(r"\$\{?#?(\w+)", words[2]) if name in known}
        async with turn():
            process = await janitor.spawn(words, log=log, env=used | self.variables, cwd=folder)
            try:
                status = await asyncio.wait_for(asyncio.shield(process.wait()), LONGEST_INVARIANT)
            except TimeoutError:
                await process.kill(whole=True)
                raise _Unknown(f"its command did not end within {LONGEST_INVARIANT:g} s") from None
        with log.open("rb") as file:
            file.seek(max(0, log.stat().st_size - 1000))
            last = _printable(file.read().decode(errors="replace").strip().rpartition("\n")[2])[:200]
        if status in (126, 127) or (status == 2 and re.search("can(not|'t) open", last, re.I)):  # sh, python
            raise _Unknown(last or "its command was not found")
        state.output = f"its command exits with {status}" + f" ({last})" * bool(last)
        return Counter(["failed"] if status else [])

    async def _addresses(self) -> dict[str, str]:
        """Ports on loopback that lead to the services."""
        subject, door = self.subject, self.subject.sandbox.door
        found = {URL: f"http://127.0.0.1:{await door(subject.system.front_service, tcp=0)}"}
        for name in (name for name in subject.parts if subject.programs[f"{name}-0"].started.ports):
            with contextlib.suppress(ComponentError, SessionError):  # it has no network of its own
                found[port_variable(name)] = str(await door(name, tcp=0))
        return found

    def breaches(self) -> dict[int, Finding]:
        """By the number of the experiment."""
        return dict(breach for state in reversed(self.states) for breach in state.breaches)

    def findings(self) -> list[Finding]:
        return [state.breaches[0][1] for state in self.states if state.breaches]

    def verdicts(self) -> list[Verdict]:
        """One for each invariant."""
        found = []
        for state in self.states:
            name, checks = f'invariant "{state.invariant.name}"', counted(state.recoveries, "experiment")
            if state.breaches:
                found.append(Verdict(name, False, state.breaches[0][1].evidence))
            elif state.error or not state.recoveries:
                found.append(Verdict(name, None, state.error or NO_FAULT, bool(state.error)))
            elif state.invariant.sql and not self.written & {*state.invariant.services}:
                found.append(Verdict(name, None, "no request writes to its database"))
            else:
                found.append(Verdict(name, True, f"checked after {checks}"))
        return found

    def recorded(self, found: Diagnosis) -> Diagnosis:
        verdicts = self.verdicts()
        untested = {
            f"the {one.name} was not tested: {one.detail}": one for one in verdicts if one.holds is None
        }
        undecided = (*found.undecided, *(text for text, one in untested.items() if one.undecided))
        remarks = (
            *found.remarks,
            *dict.fromkeys(self.remarks),
            *(text for text in untested if text not in undecided),
        )
        run = replace(found.run, verdicts=(*found.run.verdicts, *verdicts))
        return replace(found, run=run, undecided=undecided, remarks=remarks)


def _printable(text: str) -> str:
    return printable(" ".join(redacted_data(text).split()))
