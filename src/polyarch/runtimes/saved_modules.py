"""The modules that saved schedules and records name for Polyarch's own architectures and jobs.

A stored file keeps the module that a class had when the file was written.  Whoever moves such a class adds a
row here.  All names are relative to ``polyarch``.
"""

from __future__ import annotations

_FAMILIES = {
    "agreement": (
        "bully central_mutex chain chang_roberts logical_clocks multi_paxos paxos primary_backup quorum raft "
        "ricart_agrawala token_ring two_phase_commit"
    ),
    "client_server": (
        "client_server event_loop session_store signed_cookies single_server single_threaded soft_state "
        "stateful_servers thread_per_connection thread_pool"
    ),
    "clusters": "application_switch dns_round_robin replicated service_mapping transport_switch",
    "data": "chunk_store sharded",
    "peer_to_peer": (
        "anti_entropy averaging central_index chord cyclon encrypted_chord flooding gossip hyparview "
        "kademlia multicast pastry random_walk ring_overlay rumour_mongering scamp static_peers swim "
        "two_computers"
    ),
    "services": "microservices service_chain service_oriented",
    "tiers": "three_tier two_tier",
}
"""The architectures of the first release, whose files name no family."""

_MODULES = {
    f"architectures.{name}": f"catalogue.architectures.{family}.{name}"
    for family, names in _FAMILIES.items()
    for name in names.split()
}

_PACKAGES = {
    "applications": "choosing.applications",
    "architectures": "catalogue.architectures",
    "course": "catalogue.course",
    "foreign": "checking.foreign",
}


def present_module(saved: str) -> str:
    """The module that holds the classes which a stored file places in ``saved``."""
    top, _, module = saved.partition(".")
    if top != "polyarch":
        return saved
    if module in _MODULES:
        return f"polyarch.{_MODULES[module]}"
    package, _, rest = module.partition(".")
    if package in _PACKAGES:
        return f"polyarch.{_PACKAGES[package]}.{rest}"
    return saved
