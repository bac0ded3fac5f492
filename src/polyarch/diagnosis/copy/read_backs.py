"""Asks the user's own read-back or audit for the work of one write."""

import msgspec
from msgspec.structs import replace

from polyarch.core import Done, Failure, Response
from polyarch.core.errors import Refused
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.journey import Shown, recorded
from polyarch.diagnosis.copy.polling import attempts
from polyarch.diagnosis.copy.scenario import Scenario, Trace
from polyarch.diagnosis.copy.send import Sender
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.own_systems.journeys.recording.substitutes import with_substitutes
from polyarch.own_systems.requests.read_back import ReadBacks
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.visits import Manner


class Reader:
    """The client of an audit, in the session of the person who has written."""

    def __init__(self, sender: Sender) -> None:
        self._sender = sender
        self._read_backs = ReadBacks(self._send)
        self._session = Session()

    async def with_read_back(self, scenario: Scenario, trace: Trace, *, is_confirmation: bool) -> Trace:
        """The trace with the number of times that its work is found, if it has a read-back that counts."""
        write, seen = recorded(scenario.first), trace.seen
        if write.audit is None or not _is_read_back(scenario):
            return trace
        success = trace.replies[0].response if seen.answers[0].accepted else None
        if success is None and write.audit.how.capture:
            return trace
        seen = await self._read(write, success, seen)
        if seen.answers[0].found == 0 and success is not None:
            expected = await self._sender.expected(scenario, seen, is_confirmation=is_confirmation)
            seen = await self._read(write, success, await self._sender.settler.settle(seen, expected))
        return trace._replace(seen=seen)

    async def _read(self, write: Shown, success: Response | None, seen: Observation) -> Observation:
        """After a fault, it may get the connection that the fault broke."""
        async for _ in attempts(durations.REAL_HORIZON):
            found = await self.times(write, success)
            if found is not None or not seen.aims:
                return replace(seen, answers=(replace(seen.answers[0], found=found),))
        return replace(seen, caveat="its read-back fails afterwards")

    async def times(self, write: Shown, success: Response | None) -> int | None:
        """How often the work of a write is there; None if that is unknown."""
        assert write.audit is not None
        written = msgspec.json.encode(write.audit.how).decode()
        arguments = msgspec.json.decode(written.replace(write.mark, self._sender.mark_of(write)))
        how = msgspec.convert(arguments, Manner)
        self._session = write.audit.session.copy()
        if success is not None:
            self._session.capture(how.capture, success)
        self._read_backs.forget()
        self._read_backs.add(how, self._session, confirmed=success is not None)
        try:
            audit = await self._sender.observer.subject.job.look(self, everything=False)
        except Failure:
            return None
        sent: tuple[object, ...] = write.sent.method, write.sent.target, {}, "", arguments
        return audit.times(Done(0, write.name, sent, 0.0, 0.0, 0.0, "ok", None, "", ""))

    async def read_back(self, everything: bool) -> dict[str, int]:
        """The result of the write's own read-back."""
        return await self._read_backs.read(self._session, everything=everything)

    async def whole(self, method: str, target: str, headers: dict[str, str], body: str, service: str) -> str:
        """The listing of all work."""
        response = await self._send(self._session, method, target, headers, body, service)
        if response.status >= 300:
            raise Refused(f"the audit gets {response.status}")
        return response.body.decode(errors="replace")

    async def _send(
        self, session: Session, method: str, target: str, headers: dict[str, str], body: str, service: str
    ) -> Response:
        request = with_substitutes(session.request(method, target, headers, body), self._sender.tokens)
        return await self._sender.instances.client.exchange(service, request)


def _is_read_back(scenario: Scenario) -> bool:
    """After a fault, a read-back counts only if it has found the work of a control."""
    if scenario.requests[1:] or not scenario.begins_as_recorded:
        return False
    return not scenario.faults or (scenario.first.usual.is_read_back and scenario.faults[0].way != RACE)
