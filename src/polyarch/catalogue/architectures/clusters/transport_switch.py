"""Servers behind a transport-layer switch, which forwards connections without inspecting them.

The switch accepts a connection, chooses a server for it, and forwards bytes in both directions until one side
closes it (van Steen and Tanenbaum, section 3.4.3: with TCP hand-off, the replies bypass the switch).  It
supports any protocol, including encrypted ones, and costs little, because it parses nothing.  Live it is
``catalogue/components/forwarder.py`` (or Traefik, if installed), in a simulation
``catalogue/blocks/traffic/connections.py``.

What is the problem with this?  It chooses once for each connection.  Clients with persistent connections send
any number of requests of any size to the same server, so even ``least_connections`` balances connections and
not work.  A server that joins gets only new connections; one that leaves keeps its old ones.  A failed
request cannot be retried at another server, because the switch does not know where it ends.  Compare
``--requests-each 1`` with 0 in a simulation.
"""

from __future__ import annotations

from typing import Any, Literal

from polyarch.catalogue.architectures.clusters.application_switch import (
    BALANCE,
    ComputeClient,
    Server,
    balance,
    come_and_go,
    ours_only,
    weights_of,
)
from polyarch.catalogue.blocks.traffic.switch import Policy
from polyarch.catalogue.components.declared import Traefik, TransportSwitch
from polyarch.core import Architecture, System, Tradeoff, Verdict, parameter
from polyarch.jobs.compute import ComputeJob


class TransportLayerSwitch(Architecture):
    """Servers behind a transport-layer switch, which chooses a server for each connection."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.4.3 (server clusters)"
    jobs = (ComputeJob,)
    claims = (
        "a server is no single point of failure",
        "the switch is a single point of failure",
    )
    metrics = BALANCE
    tradeoff = Tradeoff(
        pays="load_imbalance", unmeasured="does less work for each request", against="application_switch",
        measured={"clients": 2, "blocks": 0, "duration": 1}, kill="server-1",
        events=("notices that server-1 is gone", "instead of server-1"), service="recovers",
        aftermath="When {dead} refuses a new connection, the switch tries another server, and the user "
        "notices nothing. But it sees only bytes, so it cannot repeat a request that had already reached "
        "{dead}. If there was such a request, it fails.",
    )  # fmt: skip

    servers: int = parameter(4, "servers behind the switch", least=1, most=10_000)
    switch: Literal["ours", "traefik"] = parameter("ours", "the switch: ours, or Traefik, if it is installed")
    policy: Policy = parameter(
        "least_connections",
        "how the switch chooses a server; Traefik supports round_robin and weighted",
    )
    choices: int = parameter(2, "number of servers that the policy two_choices draws", least=1)
    bound: float = parameter(
        1.25, "maximum load of a server with consistent_hash, relative to the mean", least=1.01
    )
    affinity: Literal["connection", "client"] = parameter(
        "connection", "the key for hashing: a client's address and port, or its address alone"
    )
    weights: str = parameter("", "weights of the first servers, such as 3,1,1; the others have 1")
    requests_each: int = parameter(
        0, "requests per connection, in a simulation; 0: unlimited, as on live runtimes", least=0
    )
    queue: int = parameter(1000, "capacity of a server's queue; more requests are refused", least=1)
    shun: float = parameter(0.5, "how long a failed server gets no connections", least=0, unit="s")
    check: float = parameter(0.5, "time between health checks of the live switch; 0: none", least=0, unit="s")
    processes: int = parameter(
        1, "processes of the live switch, each of which counts only its own connections", least=1, most=64
    )
    cores: int = parameter(1, "cores per server (sim only)", least=1)

    def build(self, system: System) -> None:
        server = Server(queue=self.queue)
        system.role("server", server, count=self.servers, cores=self.cores)
        backends = system.addresses(server)
        weights = weights_of(self.weights, backends, self.policy)
        if self.switch == "traefik":
            ours_only(self, "choices", "bound", "affinity", "shun", "processes")
            switch: TransportSwitch = Traefik(
                backends, self.policy, weights=weights, requests_each=self.requests_each,
                check_seconds=self.check,
            )  # fmt: skip
        else:
            switch = TransportSwitch(
                backends, self.policy, weights=weights, choices=self.choices, bound=self.bound,
                affinity=self.affinity, requests_each=self.requests_each, shun_seconds=self.shun,
                check_seconds=self.check, processes=self.processes,
            )  # fmt: skip
        system.component("switch", switch)
        system.clients(ComputeClient(front=switch.http))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await balance(x, self.servers), []

    async def operate(self, x: Any, random: Any) -> None:
        await come_and_go(x, random, self.servers)
