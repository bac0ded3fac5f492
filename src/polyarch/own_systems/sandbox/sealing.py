"""The *seal* keeps a sandbox from the hosts under ``outside``, unless the user gives ``--resend``.

The only route to such a host is a wire, which carries TCP alone.  The seal therefore stops starts,
migrations, timers and error handlers as well as requests.  A sandbox is sealed before its first process
starts; only the lab's ``safety.py`` lifts that, while a person uses the application."""

from __future__ import annotations

from collections.abc import Iterable

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.outside import RESEND, OutsideHost
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.wires import Wires


def way_past_the_wires(description: Description, *, has_namespaces: bool) -> str:
    """How a program could write outside the run although it is sealed; empty if it cannot."""
    if description.project is not None:
        allowed = [kind for kind in description.project.allow if kind != "files"]
        return f"its containers run with --allow {','.join(allowed)}" if allowed else ""
    allowed = [kind for kind in ("network", "files") if kind in ",".join(description.allow)]
    return f"its programs run with --allow {','.join(allowed)}" if allowed and not has_namespaces else ""


def require_tight_seal(description: Description, *, has_namespaces: bool) -> None:
    """Refuse to start a sealed system that could reach its outside hosts anyway."""
    way = way_past_the_wires(description, has_namespaces=has_namespaces)
    if description.sealed and way:
        hosts = ", ".join(description.outside)
        raise ComponentError(f"the application cannot be kept from reaching {hosts}, because {way}. {RESEND}")


def host_names(addresses: Iterable[str]) -> list[str]:
    """The names that the wires give to ``host:port``."""
    return [address.rpartition(":")[0] for address in addresses]


def stopped_hosts(wires: Wires) -> list[OutsideHost]:
    """The hosts that a process has tried to reach through the seal."""
    return [
        OutsideHost(name=host, process=process, stopped=count)
        for (process, host), count in wires.stopped.items()
    ]
