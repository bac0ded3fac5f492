"""Environments in which nodes run: ``open_session("sim", architecture, …)``, or ``local`` or ``cluster``.

``hints`` inspects the stack from a timer signal every two seconds.  The same call into the user's code
twice in a row is probably an endless loop, whether in this process, a fork or a live node.  ``loading``
runs a user's file only until it asks for a run, so scripts need no ``__main__`` guard."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from polyarch.core.node import Node
    from polyarch.core.system import Architecture
    from polyarch.runtimes.base import Session

RUNTIMES = {
    "sim": "polyarch.runtimes.sim.session:SimSession",
    "local": "polyarch.runtimes.local.session:LocalSession",
    "docker": "polyarch.runtimes.local.session:LocalSession",  # whose components are containers
    "cluster": "polyarch.runtimes.cluster.session:ClusterSession",
}
"""The session class of each runtime, imported with its dependencies on first use."""


def require_linux(runtime: str) -> None:
    """``SessionError`` if this runtime needs Linux, and this is another system."""
    if runtime in ("local", "cluster") and sys.platform != "linux":
        from polyarch.runtimes.base import SessionError

        raise SessionError(
            f"running real processes (--on {runtime}) needs Linux; on this machine, simulations (--on sim) "
            "and Compose files in containers (--on docker) work"
        )


def open_session(
    runtime: str,
    architecture: Architecture,
    *,
    seed: int = 0,
    per_process: int = 1,
    beside_clients: Sequence[Node] = (),
    **options: Any,
) -> Session:
    """Start an architecture on a runtime.  ``per_process``: number of instances of a role that share a
    process, for roles with one node.  ``beside_clients``: additional nodes in the clients' process.
    ``options`` are specific to the runtime (``network`` on ``sim``, ``http_ports`` on ``local``)."""
    if runtime not in RUNTIMES:
        raise ValueError(f"unknown runtime {runtime!r}; choose from {', '.join(RUNTIMES)}")
    require_linux(runtime)
    module, _, name = RUNTIMES[runtime].partition(":")
    session = getattr(importlib.import_module(module), name)
    opened: Session = session(
        architecture, seed=seed, per_process=per_process, beside_clients=beside_clients, **options
    )
    return opened
