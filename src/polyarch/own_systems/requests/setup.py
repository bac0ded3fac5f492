"""Performs the setup: the requests and commands that come once, before all visits."""

from __future__ import annotations

import asyncio
import contextlib
import shlex
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from polyarch.core import Failure, Operation, Random
from polyarch.core.errors import Refused
from polyarch.core.redaction import redacted
from polyarch.own_systems.description.logs import cause_in
from polyarch.own_systems.description.model import omissions
from polyarch.own_systems.description.outside import about_the_seal
from polyarch.own_systems.requests.sending.logins import LOGIN
from polyarch.own_systems.requests.statuses import words_of
from polyarch.own_systems.requests.user import Answer
from polyarch.own_systems.requests.visits import SETUP, Command, Script
from polyarch.runtimes.component import ComponentError

FOR_A_REQUEST, _FOR_A_COMMAND = 300.0, 1800.0
"""Seconds that a step may take."""
STARTING, _PAUSE = 30.0, 0.25
"""Seconds for which a step is repeated while the system starts, as it may again after its installer."""


async def perform(
    setup: Script,
    client: Any,
    sandbox: Any,
    phase: Callable[[str], object],
    before_a_command: Callable[[], Awaitable[None]] | None = None,
) -> None:
    """``Refused`` names the step that fails."""
    operations = setup.visit(Random(0), SETUP, SETUP)
    steps: list[Command | Operation] = list(operations)
    for command in reversed(setup.commands):
        steps.insert(command.after, command)
    for number, step in enumerate(steps, 1):
        what = shlex.join(step.words) if isinstance(step, Command) else " ".join(step.kind.split()[:2])
        phase(f"setup, step {number} of {len(steps)}: {words_of(redacted(what))[:60]}")
        if isinstance(step, Command):
            if before_a_command:
                await before_a_command()
            await asyncio.ensure_future(_execute(step, sandbox))
        elif problem := await ask_when_ready(step, client, is_first=step is operations[0]):
            raise Refused(await _with_the_seal(f"setup: {step.kind} {problem}", sandbox))


async def _with_the_seal(problem: str, sandbox: Any) -> str:
    """A step may have failed because it needs a host under ``outside``."""
    if sandbox is None:
        return problem
    stopped = about_the_seal(await asyncio.ensure_future(sandbox.outside_hosts()))
    return f"{problem}; {stopped}" if stopped else problem


async def ask_when_ready(step: Operation, client: Any, *, is_first: bool, waits: bool = True) -> str:
    """Returns how a step fails, if it does.  ``waits``: whether the system may be starting again."""
    *request, how = step.arguments
    until, reads = time.monotonic() + STARTING, request[0] == "GET"
    while True:
        try:
            answer: Answer = await client.ask(*request, {**how, "patience": FOR_A_REQUEST})
        except Failure as failure:
            code = "" if failure.code in ("no-capture", "unexpected-value") else f"{failure.code} "
            problem = f"fails: {code}{failure.detail}"
            is_answer = failure.code.startswith(("http-2", "http-3", "http-4", "no-capture"))
            may_be_early = (reads and not is_first) if is_answer else (is_first or reads or failure.definite)
        else:
            if how.get("status") or not (answer.status >= 400 or answer.error):
                return ""
            problem = f"gets {answer.status}: {words_of(answer.body)}"
            may_be_early = reads and not is_first and answer.status == 404
        if not (may_be_early and waits) or time.monotonic() > until:
            return problem
        await asyncio.sleep(_PAUSE)


async def _execute(command: Command, sandbox: Any) -> None:
    what = f"setup: {shlex.join(command.words)} in {command.service}"
    if not hasattr(sandbox, "execute"):
        raise Refused(f"{what} requires --on local or --on docker")
    log = Path(sandbox.description.logs, f"{command.service}-setup.txt")
    log.touch()
    before = log.stat().st_size
    try:
        async with asyncio.timeout(_FOR_A_COMMAND):
            status = await sandbox.execute(f"{command.service}-0", command.words, str(log))
    except TimeoutError:
        raise Refused(f"{what} has not finished after {_FOR_A_COMMAND / 60:g} minutes; see {log}") from None
    except ComponentError as error:
        raise Refused(f"{what}: {error}") from None
    if status:
        output = log.read_bytes()[before:].decode(errors="replace")
        ending = f"{what} ended with status {status} ({cause_in(output)[:300] or 'it printed nothing'})"
        problem = "; ".join(filter(None, (ending, omissions(sandbox.description, output), f"see {log}")))
        raise Refused(await _with_the_seal(problem, sandbox))


async def repeat(setup: Script, client: Any) -> None:
    """Repeat the requests, because a restart may have ended sessions or lost accounts.  An installer or a
    sign-up may well be refused; if no login follows, users keep the session that they had."""
    await client.forget()
    is_logged_in = True
    for step in setup.visit(Random(0), SETUP, SETUP):
        method, target, *_, how = step.arguments
        works = False
        with contextlib.suppress(Failure):
            answer = await client.ask(*step.arguments)
            works = bool(how.get("status")) or (answer.status < 400 and not answer.error)
        if method != "GET" and (not works or LOGIN.search(target.partition("?")[0])):
            is_logged_in = works
    await client.recall(not is_logged_in)
