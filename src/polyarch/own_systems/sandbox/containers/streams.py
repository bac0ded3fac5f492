"""The standard streams of containers.

The library's socket and its HTTP response refer to each other.  If the garbage collector closes the socket
first, closing the response fails, and Python prints a traceback."""

from __future__ import annotations

import weakref
from collections.abc import Mapping
from typing import Any


def attach(client: Any, container: Any, streams: Mapping[str, object], owner: object) -> Any:
    """A socket for these streams, which stays open as long as its owner exists."""
    stream = client.attach_socket(container, streams)
    weakref.finalize(owner, close, stream)
    return stream


def close(stream: Any) -> None:
    """Close a socket or the output of a command, by way of its response."""
    stream._response.close()
