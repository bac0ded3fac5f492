"""``choose --view``: answers each edit of a description, first from the formulas and then by simulation.

The simulation runs in a process of its own, so that it does not slow the formulas down, and the next edit can
end it.  Edited text goes to a temporary folder, never to the user's file.
"""

from __future__ import annotations

import contextlib
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from polyarch.api.applications import needs_of
from polyarch.choosing.applications.description import Application
from polyarch.choosing.applications.editing import controls_of, edited
from polyarch.choosing.applications.generated import job_for
from polyarch.choosing.applications.reader import read
from polyarch.choosing.search.choice import estimate, search_all
from polyarch.choosing.search.search import Needs
from polyarch.core import Record
from polyarch.core.limits import APPLICATION
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.choice import Choice
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.resolve import Chosen, word
from polyarch.experiment.workers.pool import spread_over
from polyarch.report.choice.advice import application_answer
from polyarch.report.choice.live_page import Edit, Reply, WhatIfServer, view_of

_SIMULATE = "from polyarch.api.what_if import simulate; simulate()"


class Options(Record, frozen=True):
    """The arguments of ``choose`` that apply to every edit."""

    architectures: list[str]
    conditions: dict[str, Any]
    parameters: dict[str, Any]
    most_cores: int | None

    def needs(self, application: Application) -> Needs:
        """The question for an edited application."""
        return needs_of(
            Chosen(job_for(application)), self.architectures, Conditions(**self.conditions), self.parameters,
            expect=(), survive=None, most_cores=self.most_cores,
        )  # fmt: skip


class _Mistake(ValueError):
    def __init__(self, message: str, line: int) -> None:
        super().__init__(message)
        self.line = line


def _read(text: str) -> Application:
    with tempfile.TemporaryDirectory(prefix="polyarch-choose-") as folder:
        (path := Path(folder, "app.yaml")).write_text(text, encoding="utf-8", newline="")
        try:
            return read(path)
        except ValueError as error:
            message = str(error).rpartition(f"{path}:")[2].strip()
            line, _, rest = message.partition(": ")
            raise (_Mistake(rest, int(line)) if line.isdecimal() else _Mistake(message, 0)) from None


def _worded(choice: Choice, text: str) -> Choice:
    return replace(choice, answer=application_answer(choice, alternatives=False), description=text)


class WhatIf:
    """Answers the requests of the page, which arrive in several threads."""

    def __init__(self, options: Options) -> None:
        self._options, self._lock = options, threading.Lock()
        self._simulation: subprocess.Popen[bytes] | None = None
        self._is_closed = False
        self.latest: Choice | None = None
        """The answer for the last valid description."""

    def estimate(self, edit: Edit) -> Reply:
        """Apply the changed controls to the text, and answer from the formulas."""
        with self._lock:
            self._stop()
            text = edit.text
            try:
                application = _read(text)
                for key, value in edit.controls.items():
                    application = _read(text := edited(text, application, key, value))
                needs = self._options.needs(application)
            except (ValueError, BadUse) as error:
                line = error.line if isinstance(error, _Mistake) else 0
                return Reply(text, mistake=str(error).replace("--expect", "expect"), line=line)
            self.latest = _worded(estimate(needs), text)
            return Reply(text, controls_of(application), application.rate, view_of(self.latest))

    def confirm(self, edit: Edit) -> Reply:
        """Simulate the last estimated text.  The reply has no view if a later edit has replaced it."""
        with self._lock:
            if self._is_closed or (expected := self.latest) is None or expected.description != edit.text:
                return Reply(edit.text)
            self._stop()
            question = msgspec.json.encode((_read(edit.text), self._options), enc_hook=str)
            self._simulation = process = subprocess.Popen(
                [sys.executable, "-P", "-c", _SIMULATE],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            )  # fmt: skip
        output, errors = process.communicate(question)
        with self._lock:
            if self._simulation is not process:
                return Reply(edit.text)
            if process.returncode:
                cause = errors.decode(errors="replace").strip().rpartition("\n")[2]
                return Reply(edit.text, mistake=f"the simulation failed: {cause or 'its process was ended'}")
            self.latest = _worded(msgspec.json.decode(output, type=Choice), edit.text)
            return Reply(edit.text, view=view_of(self.latest, expected))

    def _stop(self) -> None:
        process, self._simulation = self._simulation, None
        if process is not None:
            process.kill()
            process.wait()

    def close(self) -> None:
        """End a simulation that is still running."""
        with self._lock:
            self._is_closed = True
            self._stop()


def simulate() -> None:
    """The process of a simulation: it reads the question from its input, and prints the choice."""
    application, options = msgspec.json.decode(sys.stdin.buffer.read(), type=tuple[Application, Options])
    with spread_over(1):
        choice, _ = search_all(options.needs(application), lambda *_: None, alternatives=False)
    sys.stdout.buffer.write(msgspec.json.encode(choice))


def explore(
    job: Chosen[Any], needs: Needs, architectures: Any, parameters: Mapping[str, Any], most_cores: int | None,
    view: bool | Callable[[str], None],
) -> Choice:  # fmt: skip
    """Serve the page until Ctrl-C, and return its last answer."""
    names = architectures if isinstance(architectures, list | tuple) else [architectures]
    if not job.file or not all(isinstance(name, str) for name in names):
        raise BadUse("view requires the path of a description, and architectures by name")
    conditions = vars(needs.conditions) | {"rate": None}
    session = WhatIf(Options(list(names), conditions, dict(parameters), most_cores))
    written = controls_of(job.kind.application)
    wanted = controls_of(replace(needs.model.application, survive=needs.survive))
    overrides = {key: value for key, value in wanted.items() if value != written[key]}
    first = session.estimate(Edit(APPLICATION.text(job.file).replace("\r\n", "\n"), overrides))
    if session.latest is None:
        raise BadUse(first.mistake)
    given = {name: conditions[name] for name in ("seed", "duration", "latency", "disk_sync", "profile")}
    options = {name: value for name, value in (given | {"most_cores": most_cores}).items() if value}
    fixed = list(names)
    for name, value in {**options, **parameters}.items():
        fixed += [f"--{name.replace('_', '-')}", word(value)]
    actions = {"estimate": session.estimate, "confirm": session.confirm}
    with (
        contextlib.closing(session),
        WhatIfServer(Path(job.file).name, first.text, fixed, actions) as server,
        contextlib.suppress(KeyboardInterrupt),
    ):
        if callable(view):
            view(server.address)
        else:
            print(f"try changes at {server.address}", file=sys.stderr, flush=True)
        server.serve_forever(0.1)
    return session.latest
