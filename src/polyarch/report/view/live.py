"""The page of a running experiment, served on this machine to anyone who knows its address.

The address contains a secret, without which every request is refused; so a page of another origin that has
guessed the port can neither read data nor send orders.  Reports reach the page as Server-Sent Events.  The
first has everything so far.  The last contains the page of the whole recording, which remains usable when the
server has ended.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from queue import Empty, Queue
from typing import Any

import msgspec

from polyarch.core import Job
from polyarch.core.redaction import without_secrets
from polyarch.experiment.recording.format import Recording, Run
from polyarch.experiment.recording.steering import Order, Report, Steering
from polyarch.report.view.crowding import Crowding
from polyarch.report.view.guide import Guide
from polyarch.report.view.headline import live_headline, living
from polyarch.report.view.page import for_script, live_page, packaged, page_of
from polyarch.report.view.past import Past
from polyarch.report.view.private_server import PATIENCE, PrivateHandler, PrivateServer
from polyarch.report.view.progress import growth
from polyarch.report.view.telling import Happened, tell

_BEHIND = 50
"""Number of reports that are queued for a slow page.  Beyond that, it starts again with everything so far."""
_NEW = 1_000_000
"""If the first known operation began earlier than this, in microseconds, all are known."""
_MEASURED = 20
"""Number of the latest faults whose effects are determined again for each summary."""
_EVERYTHING = b""
"""In the queue of a page, in place of an event with everything so far."""
_LARGEST = 10_000
"""Maximum size of an order in bytes."""


class LivePage:
    """Serves the page from ``__init__`` to ``close``."""

    def __init__(
        self,
        again: Callable[..., str],
        answers: frozenset[str],
        *,
        lesson: str = "",
        legend: str = "",
        guide: Guide | None = None,
        work: Job | type[Job] = Job,
        **about: Any,
    ) -> None:
        """``lesson``: what the architecture is.  ``legend``: its roles and its variant.  ``guide``: what
        to try.  ``work``: the job.  The others are the arguments of ``Steering``."""
        self.steering = Steering(self._tell, self._ending, again, answers, **about)
        self._lesson = lesson
        self._legend = legend
        self._crowding = Crowding()
        self._guide = guide
        self._job = work
        self._about = about
        self._past = Past()
        self._latest: dict[str, Any] = {}
        """The last report without its rows, with the processes and the latest sentences."""
        self._effects: list[Happened] = []
        self._lock = threading.RLock()
        """Keeps a page that gets everything so far from missing a report, or from getting it twice."""
        self._pages: dict[Queue[bytes], threading.Thread] = {}
        self._server = _Server(_Handler)
        self._server.page = self
        self.secret = self._server.secret
        self.host = self._server.host
        self.address = self._server.address
        threading.Thread(target=self._server.serve_forever, args=(0.1,), daemon=True).start()

    def html(self) -> str:
        """The initial page."""
        return live_page(self._about["architecture"], self._about["job"], self._lesson, self._legend)

    def _tell(self, report: Report) -> None:
        """Send a report to all pages."""
        summary = report.summary
        report = without_secrets(msgspec.structs.replace(report, summary=None))
        run = report.run
        status: dict[str, Any] = {
            "now": run.duration,
            "disturbances": run.disturbances,
            "leaders": run.leaders,
            "rate": run.rate,
            "command": report.command,
            "load": report.load,
            "speed": report.speed,
            "pace": report.pace,
            "ordered": report.ordered,
            "problem": report.problem,
        }
        rows = {
            "messages": report.messages,
            "operations": report.operations,
            "changes": run.pictures.changes,
            "totals": [(run.duration, report.succeeded, report.failed)],
        }
        with self._lock:
            thinned = self._past.add(report)
            if self._guide is not None:
                pictures = living(run, self._past.pictures)
                status["advice"] = self._guide.advice(run, pictures, paused=report.speed == 0)
            if summary is not None:
                status["told"] = without_secrets(self._in_words(self._past.with_events(summary), report.load))
            is_first = not self._latest
            if is_first and run.runtime in ("local", "cluster"):  # containers would count as other programs
                threading.Thread(target=self._crowding.watch, args=(self._server.ended,), daemon=True).start()
            nodes = {"nodes": run.pictures.nodes, "parts": run.pictures.parts}
            self._latest |= {**status, "parts": run.parts, "pictures": nodes}
            self._send(_EVERYTHING if thinned or is_first else _event("report", status | rows))

    def _ending(self) -> None:
        """Tell the pages at once that the load is over, because its recording takes a while."""
        with self._lock:
            self._latest["ending"] = True
            self._send(_event("ending", {}))

    def _in_words(self, run: Run, load: float) -> dict[str, Any]:
        """Sentences about the last operations, and all events so far."""
        o = run.operations
        known_since = o.begin[0] if o.begin and o.begin[0] > _NEW else 0
        starts = sorted(fault.start for fault in run.disturbances)
        if len(starts) > _MEASURED:
            known_since = max(known_since, starts[-_MEASURED])
        told = tell(run, latest=True, known_since=known_since, reactions=self._past.reactions)
        older = [line for line in self._effects if (line.effect_of or 0) < known_since]
        self._effects = older + [line for line in told.happened if line.effect_of is not None]
        happened = sorted([*told.happened, *older], key=lambda line: line.at)
        past = self._past
        progress = past.spread.headline(run, told.incidents)
        if self._guide is not None and (counter := self._guide.tradeoff.counter):
            progress = growth(counter, run, past.changes, told.incidents)
        direct = past.addressees.sentence(run, told.incidents)
        headline = live_headline(
            run, told, self._job, past.pictures, past.unanswered.values(), load, progress, direct
        )
        note = f"{told.note} {self._crowding.remark()}".rstrip()
        return {"headline": headline, "note": note, "happened": happened, **for_script(told)}

    def _send(self, event: bytes) -> None:
        for queue in list(self._pages):
            if queue.qsize() >= _BEHIND:
                _empty(queue)
                queue.put(_EVERYTHING)
            else:
                queue.put(event)

    def close(self, recording: Recording | None) -> None:
        """Send the whole recording, if there is one, to the pages, and stop."""
        if recording is not None and self._pages:
            event = _event("recording", page_of(recording))
            with self._lock:
                self._latest = {}  # unsent reports are part of the recording
                for queue in list(self._pages):
                    _empty(queue)
                self._send(event)
        self._server.ended.set()
        for thread in list(self._pages.values()):
            thread.join(PATIENCE)
        self._server.shutdown()
        self._server.server_close()

    # -- requests of pages, in separate threads ------------------------------------------------------

    def stream(self, write: Callable[[bytes], Any]) -> None:
        """Send events until the run is over or the page is closed."""
        queue: Queue[bytes] = Queue()
        queue.put(_EVERYTHING)
        self._pages[queue] = threading.current_thread()
        try:
            while True:
                over = self._server.ended.is_set()
                try:
                    write(queue.get(timeout=0.0 if over else 0.2) or self._everything(queue))
                except Empty:
                    if over:
                        return
                    write(b":\n\n")  # fails if the page is gone
        finally:
            del self._pages[queue]

    def _everything(self, queue: Queue[bytes]) -> bytes:
        """An event with everything so far, which replaces those that wait in a page's queue."""
        with self._lock:
            if "parts" not in self._latest:
                return b""
            _empty(queue)
            data = self._latest | self._past.rows()
        return _event("everything", data)

    def saved(self) -> bytes | None:
        """The recording so far, as a file; None if the load has ended first."""
        wanted = self.steering.recording()
        while not self._latest.get("ending") and not self._server.ended.is_set():
            with contextlib.suppress(TimeoutError):
                return msgspec.json.encode(without_secrets(Recording((wanted.result(0.2),))))
        return None


def _event(name: str, data: object) -> bytes:
    return f"event: {name}\ndata: ".encode() + msgspec.json.encode(data) + b"\n\n"


def _empty(queue: Queue[bytes]) -> None:
    with queue.mutex:
        queue.queue.clear()


class _Server(PrivateServer):
    page: LivePage

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.ended = threading.Event()


class _Handler(PrivateHandler):
    server: _Server

    def do_GET(self) -> None:
        rest = self._allowed()
        if rest == "":
            self._answer(200, self.server.page.html().encode(), "text/html; charset=utf-8")
        elif rest == "events":
            self._head(200, "text/event-stream")
            self.server.page.stream(self.wfile.write)
        elif rest == "recording":
            saved = self.server.page.saved()
            self._answer(409 if saved is None else 200, saved or b"", "application/json")
        elif rest == "reload.js":
            self._answer(200, packaged("reload.js").encode(), "text/javascript")
        elif rest is not None:
            self._answer(404)

    def do_POST(self) -> None:
        if self._allowed() is None:
            return
        length = self.headers.get("Content-Length", "")
        if not length.isdecimal() or int(length) > _LARGEST:
            return self._answer(413)
        try:
            order = msgspec.json.decode(self.rfile.read(int(length)), type=Order)
        except msgspec.DecodeError as error:
            return self._answer(400, str(error).encode())
        self.server.page.steering.order(order)
        return self._answer(204)
