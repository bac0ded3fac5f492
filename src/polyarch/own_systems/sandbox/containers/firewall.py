"""The nf_tables rules of a holder's network, written to a netlink socket that was created in it.

The hub has no program but Python, and is outside that network, so it cannot use ``nft``.  In nft's words:

    chain cut        ip saddr CUT_OFF tcp flags syn drop;  ip saddr LOSSY udp meta random < LOSS drop
    chain intercept  iif != lo tcp flags syn ip ttl != OURS socket transparent <= 1 tproxy to LISTENER
    chain divert     DNS queries for Docker move to the hub's port, unless they come from RELAY
    chain confine    what leaves for anything but the project's own networks is rejected;
                     DNS queries for LISTENER move to its port, so that port 53 stays free for the service

``socket`` matches only if the service listens on the port, so a closed port is still refused by the kernel.
Some kernels, such as LinuxKit's, lack it.  There the hub keeps a rule for each listening port, and all other
ports are refused, so that no connection passes the wires by.

The numbers are those of linux/netfilter/nf_tables.h.
"""

from __future__ import annotations

import ipaddress
import os
import socket
import struct
from collections.abc import Sequence
from typing import NamedTuple

from polyarch.own_systems.sandbox.dns import SERVER
from polyarch.runtimes.supervise.kernel import attribute

PROTOCOL = 12
"""NETLINK_NETFILTER"""
LISTENERS = {socket.AF_INET: "127.77.0.1", socket.AF_INET6: "::1"}
PORT = 61_999
"""Where the hub accepts intercepted connections: above the ports that the kernel assigns."""
RELAY = "127.77.0.2"
"""The address from which the hub asks Docker's DNS server."""
OURS = 187
"""The time to live that marks the hub's own connections."""

_NEW_TABLE, _NEW_CHAIN, _NEW_RULE, _DELETE_RULES = 0xA00, 0xA03, 0xA06, 0xA08
_BEGIN, _END = 16, 17
_REQUEST, _CREATE, _APPEND, _NESTED = 1, 0x400, 0x800, 0x8000
_PREROUTING, _INPUT, _OUTPUT = 0, 1, 3
_EQUAL, _UNEQUAL, _AT_MOST = 0, 1, 3
_SOURCE, _TARGET = 0, 2
"""Offsets of the ports in the header of TCP or UDP."""
_TABLE = b"polyarch\0"


class Cut(NamedTuple):
    """What is dropped of the packets from an address.  The wires hold back established connections."""

    address: str
    connections: bool
    datagrams: float
    """The share that is lost."""


class _Header(NamedTuple):
    """Offsets in the header of a version of IP."""

    source: int
    target: int
    hops: int


_HEADERS = {socket.AF_INET: _Header(12, 16, 8), socket.AF_INET6: _Header(8, 24, 7)}
_ALWAYS = {socket.AF_INET: ("224.0.0.0/4", "255.255.255.255/32"), socket.AF_INET6: ("ff00::/8",)}
"""Multicast and broadcast, which stay within a network."""


class Firewall:
    """The rules of one network."""

    ports: list[tuple[str, int]] | None = None
    """The addresses and ports that have rules; None if the kernel finds the listeners itself."""

    def __init__(self, netlink: socket.socket, subnets: Sequence[str]) -> None:
        """``subnets``: those of the project's networks that the holder has joined."""
        self.netlink = netlink
        self.subnets = subnets
        self.families = sorted({socket.AF_INET, *map(_family, subnets)})
        self.cuts: list[Cut] = []

    def install(
        self, gateways: Sequence[str], outside: Sequence[tuple[str, int]], *, direct: bool = False
    ) -> None:
        """Intercept incoming connections and those to ``outside``, and confine outgoing ones.  The gateways
        are the engine's machine, of which only DNS may be used.  ``direct``: leave incoming ones alone."""
        messages = []
        for family in self.families:
            at, mine = _HEADERS[family], [one for one in gateways if _family(one) == family]
            exits = [(_within(at.target, a), _port(p)) for a, p in outside if _family(a) == family]
            inside = [*(one for one in self.subnets if _family(one) == family), *_ALWAYS[family]]
            leave = [address + _SYN + port + _hand_over(family) for address, port in exits]
            confine = [address + _TCP + port + _ACCEPT for address, port in exits]
            confine += [address + _SYN + _reject(family, _TCP) for address, _ in exits]
            divert = []
            if family == socket.AF_INET:
                query = _within(at.target, SERVER) + _UDP + _port(53)
                divert = [_within(at.source, RELAY) + _ACCEPT, query + _set_port(_TARGET, PORT)]
                hub = LISTENERS[family]
                confine.append(_within(at.target, hub) + _UDP + _port(53) + _set_port(_TARGET, PORT))
                reply = _UDP + _port(PORT, _SOURCE) + _set_port(_SOURCE, 53)
                confine += [_within(at.source, server) + reply for server in (hub, SERVER)]
            confine.append(_interface(5, _EQUAL) + _ACCEPT)
            for protocol in (_TCP, _UDP):
                confine += [_within(at.target, one) + protocol + _port(53) + _ACCEPT for one in mine]
                confine += [_within(at.target, one) + protocol + _reject(family, protocol) for one in mine]
            confine += [_within(at.target, one) + _ACCEPT for one in inside]
            confine += [protocol + _reject(family, protocol) for protocol in (_TCP, _UDP)]
            messages += [
                _message(_NEW_TABLE, family, b""),
                *_chain(family, "cut", _PREROUTING, -160, []),
                *_chain(family, "leave", _PREROUTING, -155, leave),
                *_chain(family, "intercept", _PREROUTING, -150, []),
                *_chain(family, "refuse", _INPUT, 0, []),
                *_chain(family, "divert", _OUTPUT, -300, divert),  # before Docker translates the port
                *_chain(family, "confine", _OUTPUT, 0, confine),
            ]
        self._commit(messages)
        if direct:
            return
        try:
            self._commit(
                [_rule(f, "intercept", _incoming(f) + _LISTENS + _hand_over(f)) for f in self.families]
            )
        except OSError:
            self.open_only([("0.0.0.0", 0)])  # a rule that matches nothing shows whether tproxy exists

    def open_only(self, ports: list[tuple[str, int]]) -> None:
        """Intercept the connections to these addresses and ports, and refuse all others."""
        if ports == self.ports:
            return
        messages = []
        for family in self.families:
            messages += [
                _message(_DELETE_RULES, family, _text(2, name), 0) for name in ("intercept", "refuse")
            ]
            for address, port in ports:
                if address == "::" or _family(address) == family:
                    at = b"" if address in ("::", "0.0.0.0") else _within(_HEADERS[family].target, address)
                    wanted = _incoming(family) + at + _port(port)
                    messages.append(_rule(family, "intercept", wanted + _hand_over(family)))
                    messages.append(_rule(family, "refuse", wanted + _ACCEPT))
            messages.append(_rule(family, "refuse", _incoming(family) + _reject(family, _TCP)))
        self._commit(messages)
        self.ports = ports

    def cut(self, cuts: list[Cut]) -> None:
        """Replace the rules that drop packets."""
        if cuts == self.cuts:
            return
        messages = [_message(_DELETE_RULES, family, _text(2, "cut"), 0) for family in self.families]
        for cut in (cut for cut in cuts if _family(cut.address) in self.families):
            family = _family(cut.address)
            source = _within(_HEADERS[family].source, cut.address)
            if cut.connections:
                messages.append(_rule(family, "cut", source + _SYN + _DROP))
            if cut.datagrams:
                messages.append(_rule(family, "cut", source + _UDP + _sometimes(cut.datagrams) + _DROP))
        self._commit(messages)
        self.cuts = cuts

    def _commit(self, messages: Sequence[bytes]) -> None:
        """Apply all messages at once; ``OSError`` if the kernel refuses one."""
        batch = struct.pack("!BBH", 0, 0, 10)
        begin, end = (struct.pack("=IHHII", 20, kind, _REQUEST, 0, 0) + batch for kind in (_BEGIN, _END))
        self.netlink.send(b"".join([begin, *messages, end]))
        errors = []
        while True:  # the kernel has answered before send returns
            try:
                errors.append(-struct.unpack_from("=i", self.netlink.recv(65536, socket.MSG_DONTWAIT), 16)[0])
            except BlockingIOError:
                break
        if error := next(filter(None, errors), 0):
            raise OSError(error, os.strerror(error))


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


# -- messages ---------------------------------------------------------------------------------------------


def _number(kind: int, value: int) -> bytes:
    return attribute(kind, struct.pack("!i", value))


def _text(kind: int, value: str) -> bytes:
    return attribute(kind, value.encode() + b"\0")


def _nested(kind: int, *parts: bytes) -> bytes:
    return attribute(kind | _NESTED, b"".join(parts))


def _message(kind: int, family: int, attributes: bytes, flags: int = _CREATE | _APPEND) -> bytes:
    body = struct.pack("!BBH", family, 0, 0) + attribute(1, _TABLE) + attributes
    return struct.pack("=IHHII", 16 + len(body), kind, _REQUEST | flags, 0, 0) + body


def _rule(family: int, chain: str, expressions: bytes) -> bytes:
    return _message(_NEW_RULE, family, _text(2, chain) + _nested(4, expressions))


def _chain(family: int, name: str, hook: int, priority: int, rules: Sequence[bytes]) -> list[bytes]:
    chain = _text(3, name) + _nested(4, _number(1, hook), _number(2, priority)) + _text(7, "filter")
    return [_message(_NEW_CHAIN, family, chain), *(_rule(family, name, rule) for rule in rules)]


# -- expressions, which work on register 1 ------------------------------------------------------------------


def _expression(name: str, *attributes: bytes) -> bytes:
    return _nested(1, _text(1, name), _nested(2, *attributes))


def _data(kind: int, value: bytes) -> bytes:
    return _nested(kind, attribute(1, value))


def _load(header: int, offset: int, size: int) -> bytes:
    """``header``: 1 is IP's, 2 that of TCP or UDP."""
    return _expression("payload", _number(1, 1), _number(2, header), _number(3, offset), _number(4, size))


def _compare(operator: int, value: bytes) -> bytes:
    return _expression("cmp", _number(1, 1), _number(2, operator), _data(3, value))


def _mask(bits: bytes) -> bytes:
    registers = _number(1, 1) + _number(2, 1)
    return _expression(
        "bitwise", registers, _number(3, len(bits)), _data(4, bits), _data(5, bytes(len(bits)))
    )


def _meta(key: int) -> bytes:
    return _expression("meta", _number(1, 1), _number(2, key))


def _verdict(code: int) -> bytes:
    return _expression("immediate", _number(1, 0), _nested(2, _nested(2, _number(1, code))))


def _interface(key: int, operator: int) -> bytes:
    """Compares the incoming (4) or outgoing (5) interface with the loopback interface."""
    return _meta(key) + _compare(operator, struct.pack("=I", 1))


def _within(offset: int, network: str) -> bytes:
    subnet = ipaddress.ip_network(network, strict=False)
    bits = subnet.netmask.packed
    return _load(1, offset, len(bits)) + _mask(bits) + _compare(_EQUAL, subnet.network_address.packed)


def _port(port: int, offset: int = _TARGET) -> bytes:
    return _load(2, offset, 2) + _compare(_EQUAL, struct.pack("!H", port))


def _set_port(offset: int, port: int) -> bytes:
    """Only for the loopback interface, which ignores checksums."""
    value = _expression("immediate", _number(1, 1), _data(2, struct.pack("!H", port)))
    return value + _expression("payload", _number(5, 1), _number(2, 2), _number(3, offset), _number(4, 2))


def _sometimes(share: float) -> bytes:
    """Matches at random, by one byte of a random number."""
    return _meta(24) + _compare(_AT_MOST, bytes([max(0, round(256 * share) - 1)]))


def _incoming(family: socket.AddressFamily) -> bytes:
    """Matches the beginning of a connection from another container, unless the hub makes it."""
    foreign = _load(1, _HEADERS[family].hops, 1) + _compare(_UNEQUAL, bytes([OURS]))
    return _interface(4, _UNEQUAL) + _SYN + foreign


def _hand_over(family: socket.AddressFamily) -> bytes:
    address = _expression("immediate", _number(1, 1), _data(2, socket.inet_pton(family, LISTENERS[family])))
    port = _expression("immediate", _number(1, 2), _data(2, struct.pack("!H", PORT)))
    return address + port + _expression("tproxy", _number(1, family), _number(2, 1), _number(3, 2)) + _ACCEPT


def _reject(family: int, protocol: bytes) -> bytes:
    """A reset for TCP; for UDP, "port unreachable"."""
    code = attribute(2, bytes([3 if family == socket.AF_INET else 4]))
    return _expression("reject", _number(1, 1) if protocol == _TCP else _number(1, 0) + code)


_DROP, _ACCEPT = _verdict(0), _verdict(1)
_TCP = _meta(16) + _compare(_EQUAL, bytes([socket.IPPROTO_TCP]))
_UDP = _meta(16) + _compare(_EQUAL, bytes([socket.IPPROTO_UDP]))
_SYN = _TCP + _load(2, 13, 1) + _mask(b"\x12") + _compare(_EQUAL, b"\x02")
_LISTENS = _expression("socket", _number(1, 0), _number(2, 1)) + _compare(_AT_MOST, b"\x01")
