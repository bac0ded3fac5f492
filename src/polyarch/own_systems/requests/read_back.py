"""Finds out whether writes are still there, by sending the request that reads each of them back."""

from __future__ import annotations

import contextlib
import dataclasses
import re
import time
from collections import Counter
from collections.abc import Awaitable, Callable

from polyarch.core import Failure, Response
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.shapes import shape_of
from polyarch.own_systems.requests.visits import Manner

Send = Callable[[Session, str, str, dict[str, str], str, str], Awaitable[Response]]
_GONE = (404, 410)
_FORBIDDEN = 403
"""Some systems say this of what does not exist.  It counts only for a user who can see other writes."""
_MISSING = re.compile(r"not.?found|no such|not exist|unknown|missing|no \w+ (?:found|with)", re.IGNORECASE)
"""An error with these words means that the work is not there; any other leaves that open."""
_NEVER_WRITTEN = ("9100000000000001", "9200000000000002")
"""Beyond the values of ``{unique}``."""
_SAMPLE = 15
_GIVE_UP = 5
"""Number of unanswered read-backs in a row after which the system is taken to be down."""


def key_of(how: Manner) -> str:
    """What identifies a write."""
    return f"{how.unique} {how.kind}"


@dataclasses.dataclass
class _Write:
    how: Manner
    session: Session
    confirmed: bool
    answer: tuple[int, bytes, int] | None = None
    """The latest answer to its read-back, as from ``_look``."""
    times: int | None = None
    """How often its work is there; None: unknown."""
    is_doubtful: bool = False
    """Whether it is missing for a user who cannot log in, and so might only be hidden."""
    at: float = dataclasses.field(default_factory=time.monotonic)

    @property
    def reader(self) -> tuple[str, str]:
        """Its kind, and the credentials with which it is read back."""
        assert self.how.read_back is not None
        return self.how.kind, str(self.session.request(*self.how.read_back[:4]).headers)


class ReadBacks:
    """The writes that name a read-back.  Many systems answer 200 for what they do not have, so answers are
    compared with those for names that were never written."""

    def __init__(
        self, send: Send, log_in: Callable[[Session], Awaitable[Session | None]] | None = None
    ) -> None:
        self._send, self._log_in = send, log_in
        self._writes: list[_Write] = []
        self._is_down = False
        self._absent: dict[str, list[tuple[int, bytes, int]]] = {}
        """By kind: the answers for names that were never written."""
        self._mentions: dict[str, int] = {}
        """By kind: how often the answer usually contains the name, if that shows that the work is there."""
        self._latest: tuple[object, Response] | None = None
        """The latest request of this reading, and its answer: one listing serves many writes."""

    def add(self, how: Manner, session: Session, *, confirmed: bool) -> None:
        """Remember a write, unless its read-back needs a value from an answer that did not come."""
        if how.read_back is not None and (confirmed or not how.capture):
            self._writes.append(_Write(how, session.copy(), confirmed))

    def forget(self) -> None:
        """Drop the writes, but keep what their answers have taught."""
        self._writes.clear()

    @property
    def is_pending(self) -> bool:
        """Whether a confirmed write still has time to show the values that it should eventually have."""
        return any(
            write.confirmed and write.times == 0 and time.monotonic() < write.at + expected.within
            for write in self._writes
            if (expected := write.how.expected_back)
        )

    async def read(self, latest: Session, *, everything: bool) -> dict[str, int]:
        """How often the work of each write is there, as far as can be told.  Without ``everything``, what was
        found before is not read again.  ``latest``: a session to try if the writer's has ended."""
        unanswered, self._latest = 0, None
        for write in list(self._writes):
            if everything or write.times is None or (write.confirmed and not write.times):
                write.answer = await self._answer(write, latest) if unanswered < _GIVE_UP else None
                unanswered = 0 if write.answer else unanswered + (write.confirmed or self._is_down)
        self._learn()
        for write in self._writes:
            write.times = self._times(write.how.kind, write.answer)
        missing = [write for write in self._writes if write.times == 0]
        seeing = {write.reader for write in self._writes if write.times} if missing else set()
        for write in missing:
            if write.answer and write.answer[0] == _FORBIDDEN and write.reader not in seeing:
                write.times = None
        if everything:
            await self._control(seeing)
        blind = {kind for kind, answers in self._absent.items() if answers and self._times(kind, answers[1])}
        return {
            key_of(write.how): write.times
            for write in self._writes
            if write.times is not None
            and write.how.kind not in blind
            and (write.times or not write.is_doubtful)
        }

    @property
    def misses_any(self) -> bool:
        """Whether a confirmed write was not found."""
        return any(write.confirmed and not write.times for write in self._writes)

    async def has_lost(self, latest: Session) -> bool:
        """Whether the latest of the writes that were found, or a sample of the others, have changed."""
        found, self._latest = [write for write in self._writes if write.times], None
        for write in *found[-_SAMPLE:], *found[: -_SAMPLE : 1 + len(found) // _SAMPLE]:
            if self._times(write.how.kind, await self._answer(write, latest)) != write.times:
                return True
        return False

    async def _control(self, seeing: set[tuple[str, str]]) -> None:
        """Look again after a new login, because many sites answer "not found" to a user whom they have
        forgotten.  A user who still sees other writes of the kind needs none."""
        renewed: dict[str, Session | None] = {}
        for write in [write for write in self._writes if write.confirmed and write.times == 0]:
            old, write.is_doubtful = write.session, False
            if self._log_in is None or not old.cookies or write.reader in seeing:
                continue
            if (user := str([sent for sent in old.logins if sent.method != "GET"])) not in renewed:
                renewed[user] = await self._log_in(old)
            if (fresh := renewed[user]) is None:
                write.is_doubtful = True
            elif fresh.logins:
                with contextlib.suppress(Failure):
                    session = Session(dict(fresh.cookies), old.values, old.logins)
                    answer = await self._look(write.how, session, write.how.unique)
                    if times := self._times(write.how.kind, answer):
                        write.session, write.answer, write.times = session, answer, times

    async def _answer(self, write: _Write, latest: Session) -> tuple[int, bytes, int] | None:
        how, self._is_down = write.how, True
        with contextlib.suppress(Failure):
            session = write.session
            answer = await self._look(how, session, how.unique)
            self._is_down = answer[0] >= 500
            if answer[0] == _FORBIDDEN and any(
                one[0] == _FORBIDDEN for one in self._absent.get(how.kind, ())
            ):
                return answer
            if answer[0] >= 300 and answer[0] not in _GONE:
                session = Session(dict(latest.cookies), session.values)
                answer = await self._look(how, session, how.unique)
                if answer[0] >= 300:  # another user may not be allowed to see it
                    return None
            if how.kind not in self._absent:
                names = _NEVER_WRITTEN if how.unique in str(how.read_back) else ()
                self._absent[how.kind] = [await self._look(how, session, name) for name in names]
            return answer
        return None

    async def _look(self, how: Manner, session: Session, name: str) -> tuple[int, bytes, int]:
        """The status, the beginning of the body without the name, and how often it has the name."""
        assert how.read_back is not None
        method, target, headers, body, service = how.read_back
        target, body = target.replace(how.unique, name), body.replace(how.unique, name)
        headers = {key: value.replace(how.unique, name) for key, value in headers.items()}
        request = method, target, headers, body, service
        key = service, session.request(*request[:4])
        if self._latest is None or self._latest[0] != key:
            self._latest = key, await self._send(session, *request)
        response = self._latest[1]
        if response.status < 300 and (shape := shape_of(response)).is_error and not how.expected_back:
            return 404 if _MISSING.search(shape.trouble) else 500, b"", 0
        if response.status < 300 and (expected := how.expected_back):
            known = Session(session.cookies, {**session.values, "unique": name})
            if known.unmet(expected.values | expected.eventually, response):
                return 500 if shape.is_error and not _MISSING.search(shape.trouble) else 404, b"", 0
        rest = response.body.replace(name.encode(), b"")
        return response.status, rest[:1000], response.body.count(name.encode())

    def _learn(self) -> None:
        for kind, absent in self._absent.items():
            echoed = absent[0][2] if absent and absent[0][0] < 300 else 0
            answers = (w.answer for w in self._writes if w.how.kind == kind and w.answer)
            counts = Counter(count for status, _, count in answers if status < 300 and count > echoed)
            if counts and kind not in self._mentions:
                self._mentions[kind] = min(counts)

    def _times(self, kind: str, answer: tuple[int, bytes, int] | None) -> int | None:
        if answer is None:
            return None
        if answer[0] >= 300 or answer in self._absent[kind][:1]:
            return 0
        usual = self._mentions.get(kind)
        return 1 if usual is None else (answer[2] >= usual) + (answer[2] > usual)
