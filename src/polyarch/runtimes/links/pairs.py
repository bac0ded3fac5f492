"""Pairs of connected sockets, each of which forwards the other's input: the core of all TCP proxies here.

Each end of a connection is a descriptor in an epoll set, with the other end as its *peer*.  Data that can be
read from one is written to the other immediately.  Data that the peer does not accept is kept (``unsent``),
and nothing more is read until it has been sent, so a slow client delays only its own server and needs only
one buffer.  An end of stream is forwarded as such, so half-open connections work.  A reset is forwarded as a
reset, because an interrupted response must not look like a complete one.
"""

from __future__ import annotations

import errno
import select
import socket
import struct
import time
from collections.abc import Callable
from typing import Any, Generic, TypeVar

BUFFER = 64 << 10
READ, WRITE = 0x2001, 0x4
"""EPOLLIN with EPOLLRDHUP, and EPOLLOUT.  They are numbers because macOS imports this module too."""
AGAIN = (errno.EAGAIN, errno.EINTR)
_RESET = struct.pack("ii", 1, 0)  # SO_LINGER: on, 0 seconds: close with a reset


class End:
    """One end of a forwarded connection."""

    __slots__ = ("client", "closed_read", "closed_write", "fd", "mask", "moved", "peer", "recv", "send",
                 "sock", "state", "unsent")  # fmt: skip

    peer: Any
    """The other end, if it exists yet."""
    recv: Callable[[int], bytes]
    send: Callable[[bytes], int]
    unsent: bytes
    """Data that this socket has not accepted yet."""
    state: str
    """``open``, or the event that it waits for."""

    def __init__(self, sock: socket.socket, client: bool, now: float) -> None:
        self.sock = sock
        self.fd = sock.fileno()
        self.recv, self.send = sock.recv, sock.send
        self.client = client
        self.peer = None
        self.unsent = b""
        self.mask = 0
        self.closed_read = self.closed_write = False
        self.state = "open"
        self.moved = now


E = TypeVar("E", bound=End)


class Pairs(Generic[E]):
    """All connections of a program, with the epoll set that watches them."""

    def __init__(self) -> None:
        self.ends: dict[int, E] = {}
        self.epoll = select.epoll()
        self.now = time.monotonic()

    def opening(self, end: E) -> None:
        """An event of a socket that is not open yet."""
        raise NotImplementedError

    def closed(self, end: E) -> None:
        """A socket is about to be closed."""

    def add(self, end: E, mask: int) -> None:
        """Watch a new socket."""
        self.ends[end.fd] = end
        end.mask = mask
        self.epoll.register(end.fd, mask)

    def happened(self, end: E, event: int) -> None:
        """Handle an event of a socket."""
        if event & WRITE:
            self.writable(end)
            if event == WRITE or self.ends.get(end.fd) is not end:
                return
        self.readable(end)  # which also reports errors

    def readable(self, end: E) -> None:
        """The fast path: write received data directly to the other side."""
        if end.state != "open":
            self.opening(end)
            return
        try:
            data = end.recv(BUFFER)
        except OSError as error:
            if error.errno not in AGAIN:
                self.reset(end)
            return
        end.moved = self.now
        if data:
            self.pass_on(end, data)
        else:
            self.finished(end)

    def pass_on(self, end: E, data: bytes) -> None:
        """Write data from this end to the other one."""
        peer = end.peer
        if peer is None or peer.state != "open" or peer.unsent:
            if peer is not None:  # it disconnected while reading was paused: send its remaining data
                peer.unsent += data
            return
        try:
            sent = peer.send(data)
        except OSError as error:
            if error.errno not in AGAIN:
                self.reset(peer)
                return
            sent = 0
        if sent < len(data):
            peer.unsent = data[sent:]
            self.watch(end, 0)
            self.watch(peer, peer.mask | WRITE)

    def writable(self, end: E) -> None:
        """There is room again: write the remaining data, then resume reading from the other side."""
        if end.state != "open":
            self.opening(end)
            return
        if end.unsent:
            try:
                sent = end.send(end.unsent)
            except OSError as error:
                if error.errno not in AGAIN:
                    self.reset(end)
                return
            end.moved = self.now
            end.unsent = end.unsent[sent:]
            if end.unsent:
                if end.mask & select.EPOLLONESHOT:  # its single event has been used
                    self.epoll.modify(end.fd, end.mask)
                return
        self.watch(end, end.mask & ~WRITE)
        peer = end.peer
        if peer is None:
            self.close(end)
        elif peer.closed_read:
            self.shut(end)
        else:
            self.read_again(peer)

    def read_again(self, end: E) -> None:
        """The peer has accepted all data: resume reading."""
        self.watch(end, end.mask | READ)

    def finished(self, end: E) -> None:
        """One side has finished sending: notify the other after its remaining data."""
        end.closed_read = True
        # When both directions are shut, epoll would report that for ever: request a single event.
        self.watch(end, end.mask & ~READ | select.EPOLLONESHOT)
        peer = end.peer
        if peer is not None and peer.state == "open" and not peer.unsent:
            self.shut(peer)

    def shut(self, end: E) -> None:
        """Signal the end of the stream to this side; close both when both have finished."""
        if not end.closed_write:
            end.closed_write = True
            try:
                end.sock.shutdown(socket.SHUT_WR)
            except OSError:
                self.reset(end)
                return
        peer = end.peer
        if end.closed_read and (peer is None or peer.closed_write):
            self.close(end)

    def watch(self, end: E, mask: int) -> None:
        """Change the events that are watched for a socket."""
        if mask != end.mask:
            end.mask = mask
            self.epoll.modify(end.fd, mask)

    def close(self, end: E, *, abruptly: bool = False) -> None:
        """Close both sides of a connection."""
        both: tuple[E, ...] = (end,) if end.peer is None else (end, end.peer)
        for one in both:
            if one.fd not in self.ends or self.ends[one.fd] is not one:
                continue
            del self.ends[one.fd]
            self.closed(one)
            if abruptly:
                one.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
            one.sock.close()
        end.peer = None

    def reset(self, end: E) -> None:
        """One side was reset: reset the other one too."""
        self.close(end, abruptly=True)
