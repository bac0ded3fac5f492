"""The users' connections to a system."""

from urllib.parse import unquote

from polyarch.core import Failure, Request, Response
from polyarch.core.errors import Unreachable
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.observing.observer import Observer
from polyarch.diagnosis.copy.polling import attempts
from polyarch.diagnosis.copy.recording.published import published_ports
from polyarch.own_systems.description.outside import MAILBOX
from polyarch.own_systems.requests.messages.known import PROTOCOLS, send_message
from polyarch.own_systems.requests.messages.protocol import TO_PORT
from polyarch.own_systems.requests.sending.connections import Doors
from polyarch.own_systems.requests.setup import STARTING
from polyarch.own_systems.requests.statuses import NOT_HTTP


class Client:
    """Takes a request to a service, to a broker, or to the mailbox of a stand-in."""

    def __init__(self, observer: Observer) -> None:
        subject = self.subject = observer.subject
        self.stopped = observer.stopped
        self.front = subject.system.front_service
        self.doors = {
            name: Doors(place, subject.services[name].host_ports)
            for name in subject.parts
            if (place := subject.programs[f"{name}-0"].port)
        }

    async def exchange(self, service: str, request: Request) -> Response:
        """``Failure`` if there is no answer.  A service without a name is the front."""
        service = service or self.front
        if request.method in PROTOCOLS:
            return await send_message(await self._door_for(service, request), request)
        if request.target.startswith(MAILBOX):
            return await self._mail_to(unquote(request.target.removeprefix(MAILBOX)))
        if service not in self.doors:
            raise Unreachable(f"{service} has no port for users")
        return await self.doors[service].exchange(request)

    async def until_ready(self) -> bool:
        """Wait for a front that listens before the program behind it does.  Returns whether it answers."""
        async for _ in attempts(STARTING):
            if self.front not in self.doors or self.stopped.stranded:
                break
            try:
                if (await self.exchange(self.front, Request("OPTIONS", "/"))).status not in (502, 503):
                    return True
            except Failure as failure:
                if failure.code == NOT_HTTP:
                    return True
        return False

    async def close(self) -> None:
        """End all connections."""
        for doors in self.doors.values():
            for door in doors.main, *doors.by_port.values():
                await door.close()

    async def _mail_to(self, address: str) -> Response:
        """A worker may send it a little after the answer."""
        async for _ in attempts(durations.FOR_A_MAIL, durations.QUIET):
            if text := await self.subject.local.mail_to(address):
                return Response(200, text.encode(), "text/plain")
        return Response(404, b"", "text/plain")

    async def _door_for(self, service: str, message: Request) -> str | int:
        ports = published_ports(self.subject, service) if service in self.subject.parts else []
        wanted = [port for port in ports if message.headers.get(TO_PORT) in (None, str(port))]
        if not wanted:
            raise Unreachable(f"{service} does not publish the port for this message")
        return await self.subject.sandbox.door(service, wanted[0])
