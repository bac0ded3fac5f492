"""Maelstrom's workloads.  Each file holds a job: its client, its operations and its checks."""

from __future__ import annotations

from polyarch.foreign.workloads.base import Workload
from polyarch.foreign.workloads.broadcast import Broadcast
from polyarch.foreign.workloads.echo import Echo
from polyarch.foreign.workloads.g_counter import GCounter
from polyarch.foreign.workloads.g_set import GSet
from polyarch.foreign.workloads.kafka import Kafka
from polyarch.foreign.workloads.lin_kv import LinKv
from polyarch.foreign.workloads.pn_counter import PnCounter
from polyarch.foreign.workloads.txn_list_append import ListAppend
from polyarch.foreign.workloads.txn_rw_register import RwRegister
from polyarch.foreign.workloads.unique_ids import UniqueIds

WORKLOADS: dict[str, type[Workload]] = {
    kind.name: kind
    for kind in (Echo, UniqueIds, Broadcast, GSet, GCounter, PnCounter, LinKv, Kafka, ListAppend, RwRegister)
}
