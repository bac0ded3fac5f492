"""Everything needed to write a node, a job or an architecture: import it from here."""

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
from polyarch.core.framed import Framed
from polyarch.core.http import Http, Over, Request, Response, Web, get, post
from polyarch.core.job import Done, Job, Measure, Operation, Visit
from polyarch.core.messages import Reference, oneway, rpc
from polyarch.core.node import Node
from polyarch.core.pool import Pool
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.core.system import Architecture, Component, OneServer, System, Verdict, parameter
from polyarch.core.tasks import Future, Task, Timer, answers, first, gather, settle
from polyarch.core.threads import Thread
from polyarch.core.wiring import Services, services

__all__ = [
    "Architecture",
    "Asker",
    "BadArguments",
    "Broken",
    "Bulk",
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
    "Experimenter",
    "Failure",
    "Framed",
    "Future",
    "Http",
    "Job",
    "Measure",
    "Node",
    "OneServer",
    "Operation",
    "Over",
    "Overloaded",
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
    "rpc",
    "services",
    "settle",
]
