"""Everything needed to write a node, a job or an architecture: import it from here.

A node blocks with ``await self.blocking_call(seconds)`` and computes in a ``self.thread()``.  Live, these
are real threads and real blocking; the simulator models exact processor sharing of the host's cores.  The
four server models are written once in these terms.  ``Thread.call`` really computes something: live in a
thread, and in a simulation for as long as its counted instructions take.  ``await asker()`` says how long
the caller will still wait, so that a server does not begin work that nobody waits for.  The simulator
knows the call's deadline; a live server sees a header or a closed connection.

``Http`` and ``Dns`` are nodes with one message each, ``http(request)`` and ``dns(query)``.  Live they
speak HTTP/1.1 and DNS, so ``curl`` and ``dig`` can talk to them.  A protocol that is a stream of frames
has a node type with a codec (``framed``), which is how libtorrent talks to the peers of ``swarm``.

A ``pool`` is a role whose processes are started and stopped by nodes while the system runs.  ``journal``
holds a disk's state on every runtime.  ``control`` declares what an experimenter can do to a running
system.

A ``placement`` says which machine, region and zone each process is in.  By default each process has its
own machine.  Across regions, process i of a role is in the i-th region that its architecture asks for, and
clients are in all of them; ``--place`` overrides this.  Delays between regions were measured
(``regions.json``).  ``Node.region_of`` tells a node where another one is."""

from polyarch.core.asker import Asker, asker
from polyarch.core.bulk import Bulk
from polyarch.core.control import Control, Experimenter
from polyarch.core.disk import Disk
from polyarch.core.dns import Dns, DnsQuery, DnsRecord, DnsReply
from polyarch.core.env import Env
from polyarch.core.errors import (
    BadArguments,
    Broken,
    Conflict,
    Failure,
    Overloaded,
    Refused,
    Timeout,
    TooLarge,
    UnknownMethod,
    Unreachable,
)
from polyarch.core.expectations import Expect
from polyarch.core.framed import Framed
from polyarch.core.history import History, Invocation
from polyarch.core.http import Http, Over, Request, Response, Web, get, post
from polyarch.core.job import Job, Measure, Operation, Visit
from polyarch.core.messages import Reference, oneway, rpc
from polyarch.core.node import Node
from polyarch.core.outcomes import Done
from polyarch.core.parameters import parameter
from polyarch.core.picture import Cells, Picture
from polyarch.core.pool import Pool
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.core.rules import progress, rule
from polyarch.core.system import Architecture, Component, OneServer, System, Verdict
from polyarch.core.tasks import Future, Task, Timer, answers, first, gather, settle
from polyarch.core.threads import Thread
from polyarch.core.tradeoff import VITAL, Tradeoff
from polyarch.core.wiring import Services, services

__all__ = [
    "VITAL",
    "Architecture",
    "Asker",
    "BadArguments",
    "Broken",
    "Bulk",
    "Cells",
    "Component",
    "Conflict",
    "Control",
    "Disk",
    "Dns",
    "DnsQuery",
    "DnsRecord",
    "DnsReply",
    "Done",
    "Env",
    "Expect",
    "Experimenter",
    "Failure",
    "Framed",
    "Future",
    "History",
    "Http",
    "Invocation",
    "Job",
    "Measure",
    "Node",
    "OneServer",
    "Operation",
    "Over",
    "Overloaded",
    "Picture",
    "Pool",
    "Random",
    "Record",
    "Reference",
    "Refused",
    "Request",
    "Response",
    "Services",
    "System",
    "Task",
    "Thread",
    "Timeout",
    "Timer",
    "TooLarge",
    "Tradeoff",
    "UnknownMethod",
    "Unreachable",
    "Verdict",
    "Visit",
    "Web",
    "answers",
    "asker",
    "first",
    "gather",
    "get",
    "oneway",
    "parameter",
    "post",
    "progress",
    "rpc",
    "rule",
    "services",
    "settle",
]
