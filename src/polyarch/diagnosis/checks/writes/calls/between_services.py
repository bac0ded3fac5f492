"""Chooses the calls that are refused, that come late, or after which their caller is killed.

These faults take seconds each, so they go only where a second program is involved: a back service, a worker,
a broker, a mail server or an outside host."""

from __future__ import annotations

from polyarch.diagnosis.oracle.aims import KILLED, LATE, REFUSED, SQLITE, Call
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import PUBLISHES, verb_of
from polyarch.runtimes.links.protocols.names import MAIL

_DATABASES = ("PostgreSQL", "MySQL", "MariaDB", "MongoDB")
"""A queue in a table fails together with the data, which a lost request shows as well."""
_KILLS = 4
"""For each program in a request: after it has got its job, between two writes, and around its last."""


def calls_for(way: str, usual: Usual) -> list[Call]:
    """The calls of a request that are worth this fault."""
    return {REFUSED: refusable, LATE: _delayable, KILLED: _fatal}[way](usual)


def refusable(usual: Usual) -> list[Call]:
    """The first of each name.  The refusal lasts, so it meets the later ones too."""
    asked = (call for call, timed in usual.calls.items() if timed.asked and call.occurrence == 1)
    return [call for call in asked if _goes_to_a_service(usual, call) or _sends_a_message(usual, call)]


def _delayable(usual: Usual) -> list[Call]:
    """The writes to back services.  Calls that share a connection cannot overtake each other, so for those
    the service is made slow instead: its own first write is held."""
    found = []
    for call in (call for call in usual.writes if call.occurrence == 1 and _is_between_programs(usual, call)):
        timed = usual.calls[call]
        own = [write for write in usual.writes if write.caller == call.callee and write.callee != SQLITE]
        if timed.http and (own or usual.shows_work(call.callee)):
            found.append(call)
        else:
            found += [write for write in own if timed.begin <= usual.calls[write].begin <= timed.end][:1]
    return found


def _fatal(usual: Usual) -> list[Call]:
    """The writes of workers and back services, and the deliveries of their jobs.  A kill within a transaction
    rolls it back, so one of its writes stands for all."""
    programs = usual.workers | {call.callee for call in usual.calls if _is_between_programs(usual, call)}
    found: list[Call] = []
    for program in sorted(name for name in programs if _is_a_program(usual, name)):
        calls = [call for call in usual.calls if call.caller == program and _changes_something(usual, call)]
        found += calls if len(calls) <= _KILLS else [*calls[: _KILLS // 2], *calls[-_KILLS // 2 :]]
    return found


def _changes_something(usual: Usual, call: Call) -> bool:
    if not usual.calls[call].asked or usual.is_bookkeeping(call):
        return True
    is_passing = call in usual.early_in_a_transaction or usual.only_caches(call)
    return usual.may_write(call) and not is_passing


def _is_a_program(usual: Usual, service: str) -> bool:
    return usual.context.products.get(service) == ""


def _is_between_programs(usual: Usual, call: Call) -> bool:
    """A web server in front is a product, so the application behind it does not count as a back service."""
    are_own = _is_a_program(usual, call.caller) and _is_a_program(usual, call.callee)
    return are_own and call.caller != call.callee and call.name != MAIL


def _goes_to_a_service(usual: Usual, call: Call) -> bool:
    is_outside = call.callee != SQLITE and call.callee not in usual.context.products
    return not usual.is_ignored(call) and (is_outside or _is_between_programs(usual, call))


def _sends_a_message(usual: Usual, call: Call) -> bool:
    """Only a sender's first call to a broker counts.  A worker's acknowledgements do not."""
    if call.name == MAIL:
        return not usual.is_ignored(call)
    is_a_broker = call.callee in usual.brokers and usual.context.products.get(call.callee) not in _DATABASES
    is_to_a_broker = is_a_broker and call.caller not in usual.workers
    if not is_to_a_broker and verb_of(call) not in PUBLISHES:
        return False
    link = (write for write in usual.writes if (write.caller, write.callee) == (call.caller, call.callee))
    sent = [write for write in link if not usual.only_caches(write)]
    return call == min(sent, key=lambda write: verb_of(write) not in PUBLISHES, default=None)
