"""Keeps everything but the user's own use away from real data, unless the user gives ``--resend``.

A recording cannot show what a request would do after a fault, so the sandbox enforces this (``sandbox/
sealing.py``).  This module lifts the seal for that one use.  Where the user has let programs get past the
seal, requests are not sent again."""

from __future__ import annotations

from collections.abc import Collection

from polyarch.diagnosis.copy.durations import SEALED_RETRY
from polyarch.diagnosis.copy.journey import Journey, Shown
from polyarch.diagnosis.copy.observing.stopped import reason_and_cure
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.system import Subject
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.own_systems.description.outside import RESEND, attempts_in
from polyarch.own_systems.instruments.interface import Sandbox
from polyarch.own_systems.sandbox.sealing import host_names, way_past_the_wires
from polyarch.runtimes.hints import say

SEND_AGAIN = "If all that the application can reach is test data, add --resend."


async def lift_the_seal(subject: Subject) -> None:
    """Let the processes that serve the user reach the hosts under ``outside``.

    A migration may be waiting for such a host.  The seal therefore stays for a process that keeps trying, and
    for one that neither listens nor talks to another service."""
    sandbox = subject.sandbox
    if not sandbox.description.sealed:
        return
    assert subject.operations is not None
    hosts = host_names(sandbox.description.outside)
    before = attempts_in(host for host in await sandbox.outside_hosts() if host.name in hosts)
    if before:
        subject.phase("waiting until the start has given up its outside hosts")
        await pause(SEALED_RETRY)
    after = attempts_in(host for host in await sandbox.outside_hosts() if host.name in hosts)
    retrying = dict((after - before).keys())
    for process, host in retrying.items():
        say(f"{process} stays cut off from {host}, which it keeps calling before any request. {RESEND}")
    callers = {connection.source for connection in await subject.connections()}
    serving = [
        process
        for process, program in subject.programs.items()
        if program.running and (program.started.ports or process in callers)
    ]
    await subject.operations.unseal([process for process in serving if process not in retrying])


def way_out(sandbox: Sandbox) -> str:
    """How a write might reach anything but the run's own copy of the data; empty if it cannot."""
    description = sandbox.description
    if description.outside and description.resend:
        return f"the system can reach {description.outside[0]}"
    mode = getattr(sandbox, "mode", "")
    if description.project is None and not mode:
        return "the services run on other machines"
    return way_past_the_wires(description, has_namespaces=mode == "namespaces")


def why_kept_back(sandbox: Sandbox) -> str:
    """Why no recorded request may be sent to this sandbox; empty if a seal holds there, or is not wanted."""
    has_namespaces = getattr(sandbox, "mode", "") == "namespaces"
    way = way_past_the_wires(sandbox.description, has_namespaces=has_namespaces)
    if sandbox.description.resend or not way:
        return ""
    return f"the application may write outside the run, since {way}"


async def protect_real_data(journey: Journey) -> None:
    """End the user's own use, and mark the requests that cannot be sent again."""
    subject = journey.observer.subject
    description = subject.sandbox.description
    if description.resend:
        return
    if description.sealed:
        assert subject.operations is not None
        await subject.operations.seal()
    needed = set(host_names(description.outside)) - set(journey.observer.stores.ignored)
    everything = why_kept_back(subject.sandbox)
    for shown in journey.shown:
        if why := everything or _shared_write(shown, journey.observer.changes.shared):
            shown.is_unsafe, shown.untested, shown.cure = True, why, SEND_AGAIN
        elif not give_up_if_stopped(shown, shown.seen) and shown.is_read:
            _skip_if_read_from(needed, shown)


def give_up_if_stopped(request: Shown, undisturbed: Observation) -> bool:
    """Leave a request untested if it met the seal even without a fault.  Returns whether it did."""
    reason, cure = reason_and_cure(undisturbed.gap)
    if cure:
        request.untested, request.cure = reason, cure
    return bool(cure)


def _skip_if_read_from(hosts: Collection[str], page: Shown) -> None:
    """Such a page fails from now on.  It gets no control, so a fault would be blamed for that."""
    for timed in page.seen.calls:
        if timed.call.callee in hosts and timed.begin <= page.seen.answers[0].seconds:
            page.untested, page.cure = f"it needs {timed.call.callee}, which is outside the run", RESEND


def _shared_write(shown: Shown, shared: Collection[str]) -> str:
    feeds = shown.route.observer.context.feeds
    for change in shown.seen.changes:
        if (change.store if change.store in feeds else "") in shared:
            return f"it wrote to data of {change.store} that may not be the run's own"
    return ""
