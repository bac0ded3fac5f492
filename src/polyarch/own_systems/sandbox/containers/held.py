"""A holder's network, as the hub uses it from its own container."""

from __future__ import annotations

import contextlib
import ipaddress
import os
import socket
import struct
from collections.abc import Sequence

from polyarch.core.records import Record
from polyarch.own_systems.sandbox.containers.firewall import LISTENERS, OURS, PORT, PROTOCOL, RELAY, Firewall
from polyarch.own_systems.sandbox.containers.holder import ORDER
from polyarch.own_systems.sandbox.dns import SERVER
from polyarch.own_systems.sandbox.networks import Sockets
from polyarch.runtimes.supervise.kernel import Netlink

_BATCH = 32
"""Sockets that are ordered at a time."""
_PATIENCE = 5.0
_TRANSPARENT = {socket.AF_INET: (socket.IPPROTO_IP, 19), socket.AF_INET6: (socket.IPPROTO_IPV6, 75)}
_HOPS = {
    socket.AF_INET: (socket.IPPROTO_IP, socket.IP_TTL),
    socket.AF_INET6: (socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS),
}


class Attachment(Record, frozen=True, kw_only=True):
    """The place of a holder in the project's networks, according to the engine."""

    addresses: tuple[str, ...]
    subnets: tuple[str, ...]
    gateways: tuple[str, ...]
    direct: bool = False
    """Whether incoming connections bypass the wires."""


class Activity(Record, frozen=True, kw_only=True):
    """What the sockets of a network show."""

    ports: tuple[int, ...] = ()
    """TCP ports that other containers can reach."""
    private: tuple[int, ...] = ()
    """TCP ports that are open only on its localhost."""
    datagrams: tuple[int, ...] = ()
    connected: bool = False


class HeldNetwork:
    """The network of a process.  Its methods raise ``OSError`` if the holder has ended."""

    def __init__(
        self, holder: socket.socket, attachment: Attachment, outside: Sequence[tuple[str, int]]
    ) -> None:
        """Install the rules; ``outside``: the addresses and ports that stand for external services."""
        self.holder, self.addresses = holder, attachment.addresses
        holder.settimeout(_PATIENCE)
        self.spare: dict[int, list[socket.socket]] = {family: [] for family in LISTENERS}
        self.diagnosis = self._order(socket.AF_NETLINK, socket.SOCK_RAW, 4)[0]
        self.sockets = Sockets(self.diagnosis)
        self.firewall = Firewall(
            self._order(socket.AF_NETLINK, socket.SOCK_RAW, PROTOCOL)[0], attachment.subnets
        )
        self.listeners = [self._listener(family) for family in self.firewall.families]
        self.resolver, self.queries, self.replies = self._order(socket.AF_INET, socket.SOCK_DGRAM, count=3)
        self.queries.bind((SERVER, PORT))
        self.replies.bind((RELAY, PORT))
        self.resolver.bind((LISTENERS[socket.AF_INET], PORT))
        with contextlib.closing(Netlink(self._order(socket.AF_NETLINK, socket.SOCK_RAW, 0)[0])) as routes:
            for address in dict.fromkeys(address for address, _ in outside if not address.startswith("127.")):
                routes.address("lo", address)
        self.firewall.install(attachment.gateways, outside, direct=attachment.direct)

    def _order(self, family: int, kind: int, protocol: int = 0, count: int = 1) -> list[socket.socket]:
        self.holder.send(struct.pack(ORDER, family, kind, protocol, count))
        answer, descriptors, _, _ = socket.recv_fds(self.holder, 16, count)
        if not descriptors:
            raise OSError(int(answer or 0), os.strerror(int(answer or 0)))
        return [socket.socket(family, kind, protocol, descriptor) for descriptor in descriptors]

    def _listener(self, family: socket.AddressFamily) -> socket.socket:
        (listener,) = self._order(family, socket.SOCK_STREAM)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.setsockopt(*_TRANSPARENT[family], 1)
        listener.bind((LISTENERS[family], PORT))
        listener.listen(4096)
        return listener

    def socket(self, address: str) -> socket.socket:
        """A socket in this network for a connection to an address, which is not intercepted."""
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        if not self.spare[family]:
            self.spare[family] = self._order(family, socket.SOCK_STREAM, count=_BATCH)
        made = self.spare[family].pop()
        made.setblocking(False)
        made.setsockopt(*_HOPS[family], OURS)
        return made

    def address_of(self, port: int) -> str:
        """The address at which the service listens on a port."""
        bound = [each.address for each in self.sockets.listeners() if each.port == port]
        return next((address for address in bound if address in self.addresses), self.addresses[0])

    def follow_listeners(self) -> None:
        """Tell the firewall where the service listens, if the kernel does not."""
        if self.firewall.ports is not None:
            found = [s for s in self.sockets.listeners() if not _is_loopback(s.address)]
            self.firewall.open_only(sorted({(s.address.removeprefix("::ffff:"), s.port) for s in found}))

    def activity(self) -> Activity:
        """Its sockets now."""
        theirs = [s for s in self.sockets.listeners() if s.port != PORT and s.address != "127.0.0.11"]
        self.follow_listeners()  # what is reported can be reached
        ports = {each.port for each in theirs if not _is_loopback(each.address)}
        return Activity(
            ports=tuple(sorted(ports)),
            private=tuple(sorted({each.port for each in theirs} - ports)),
            datagrams=self.sockets.datagrams(),
            connected=bool(self.sockets.connected()),
        )

    def close(self) -> None:
        """Release the network, which exists for as long as one of its sockets does."""
        spare = [one for those in self.spare.values() for one in those]
        dns = self.resolver, self.queries, self.replies
        for one in (self.holder, self.diagnosis, *dns, self.firewall.netlink, *spare):
            one.close()


def _is_loopback(address: str) -> bool:
    return ipaddress.ip_address(address.removeprefix("::ffff:") if "." in address else address).is_loopback
