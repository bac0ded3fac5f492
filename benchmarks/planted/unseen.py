"""Protocols written without knowledge of the search: tune it on ``SEEN``, and judge it on ``ASIDE``."""

from planted.bookies import Bookies
from planted.certifier import Certified
from planted.chunks import Chunks
from planted.corfu import Corfu
from planted.craq import Craq
from planted.curp import Curp
from planted.fastpaxos import FastPaxos
from planted.fencing import Fencing
from planted.groups import Groups
from planted.hermes import Hermes
from planted.insync import InSync
from planted.leases import Leases
from planted.mencius import Mencius
from planted.oplog import Oplog
from planted.outbox import Outbox
from planted.pacifica import PacificA
from planted.peering import Peering
from planted.percolator import Percolator
from planted.rambo import Rambo
from planted.regions import Regions
from planted.semisync import Semisync
from planted.shards import Shards
from planted.sinfonia import Sinfonia
from planted.snapshots import Snapshots
from planted.viewstamped import Viewstamped
from planted.volumes import Volumes
from planted.voters import Voters
from planted.zab import Zab

SEEN = (
    Viewstamped, InSync, Percolator, Leases, Shards, Fencing, Hermes, Curp, Outbox, Certified, Zab, Snapshots,
    Oplog, Voters, Bookies, FastPaxos,
)  # fmt: skip
ASIDE = (
    Chunks, Semisync, Regions, Sinfonia, Corfu, Groups, PacificA, Craq, Peering, Volumes, Rambo, Mencius,
)  # fmt: skip
