"""Lets the kernel route between the services of a laboratory, so that the wires cost them no time.

A service's address normally belongs to the laboratory, where the wires listen.  Here it moves to the
service's only process.  All routes stay within the laboratory's namespaces, which have no way out."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Mapping
from pathlib import Path

from polyarch.own_systems.sandbox.local.processes import Instance
from polyarch.own_systems.sandbox.networks import Network
from polyarch.runtimes.supervise import kernel

_GATEWAY = "10.202.254.254"
"""The laboratory's own address.  Those of services and processes end in at most 250."""


class DirectRoutes:
    """Decides once for each service, when it first listens, and so before anybody has connected to it."""

    def __init__(self, instances: Collection[Instance], addresses: Mapping[str, str]) -> None:
        self._instances, self._addresses = instances, addresses
        self._undecided = [one for one in instances if one.service.direct and one.service.replicas == 1]

    def update(self) -> None:
        """A service that listens only on its loopback address still needs the wires."""
        for instance in [one for one in self._undecided if one.ports]:
            self._undecided.remove(instance)
            if isinstance(instance.network, Network) and instance.network.is_open_to_all(instance.ports):
                with contextlib.suppress(OSError):  # the wires stay in charge until the last step
                    self._route(instance.network, self._addresses[instance.service.name])

    def _route(self, target: Network, address: str) -> None:
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")  # of the laboratory's namespace
        with contextlib.closing(kernel.Netlink()) as laboratory:
            with contextlib.suppress(FileExistsError):
                laboratory.address("lo", _GATEWAY)
            for caller in (one.network for one in self._instances):
                if isinstance(caller, Network) and caller is not target:
                    with caller.netlink() as inside:
                        inside.route_via(address, _GATEWAY, "eth0")
                    with target.netlink() as inside:
                        inside.route_via(caller.address, _GATEWAY, "eth0")
            with target.netlink() as inside:
                inside.address("lo", address)
            laboratory.route_via(address, target.address, target.device, before_local=True)
