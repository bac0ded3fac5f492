"""Leads further requests away from some instances, as a load balancer would, and closes idle connections."""

from __future__ import annotations

import re
from collections.abc import Collection

from polyarch.runtimes.links.wires import Wires

_HTTP_ANSWER = re.compile(rb"HTTP/1\.[01] [2-5]")


def steer(wires: Wires, avoided: Collection[str], users: str, since: float) -> bool:
    """A request in progress stays where it is.  An idle connection in plain HTTP gets another server without
    its client's knowledge, since many programs fail on a closed one.  Other connections are closed, as are
    those of the ``users``, unless they were used ``since`` that time.  Returns whether there were any."""
    wires.avoided, has_closed = frozenset(avoided), False
    for client in list(wires.ends.values()):
        server, link, exchange = client.peer, client.link, client.exchange
        if not client.client or server is None or link is None or link.target not in avoided:
            continue
        if exchange is None or not exchange[7] or exchange[4] > since:
            continue
        if link.source != users and _HTTP_ANSWER.match(exchange[8]):
            client.peer = server.peer = None
            wires.close(server)
            wires.watch(client, 0)
            wires.connect(client)
        else:
            wires.close(client)
            has_closed = True
    return has_closed


def close_idle(wires: Wires, sources: Collection[str], target: str) -> int:
    """Close the connections whose latest request has its answer.  Returns their number."""
    closed = 0
    for client in list(wires.ends.values()):
        link, exchange = client.link, client.exchange
        if not client.client or client.peer is None or link is None:
            continue
        if link.source in sources and link.target == target and exchange is not None and exchange[7]:
            wires.close(client)
            closed += 1
    return closed
