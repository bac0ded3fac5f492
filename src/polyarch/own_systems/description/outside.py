"""What the user says about stand-ins, and what a run learns about outside hosts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

import msgspec

from polyarch.core.records import Record

MAIL_PORTS, _WEB_PORTS = (25, 465, 587, 2525), (80, 443, 8080, 8443)
MAILBOX = "/.polyarch/mail/"
"""A step of a journey that reads this path with an address after it gets the latest mail to that address."""
_SHOWN = 12
RESEND = "Replace that host with a stand-in or a service of yours, or add --resend if it has only test data."
CURES = {
    "--resend": RESEND,
    "--allow network": "Use a service of yours instead, or list that host under outside in polyarch.yaml.",
    "--allow files": "Use a path in the project's folder; with --allow files it is changed, but not tested.",
}
"""The ways out for a program that was stopped, by the option that would have let it through."""


class Answer(Record, frozen=True, kw_only=True):
    """A response that the user has stated."""

    method: str
    path: str
    """A pattern, in which ``*`` stands for any text."""
    status: int = 200
    headers: dict[str, str] = {}
    body: str | None = None
    """``{id}`` in it is replaced by a new id.  None: the default."""


class StandInSettings(Record, frozen=True, kw_only=True):
    """``stand_ins`` in ``polyarch.yaml``."""

    enabled: bool = True
    answers: dict[str, tuple[Answer, ...]] = {}
    """By pattern of host names."""
    refused: tuple[str, ...] = ()
    ports: tuple[int, ...] = (*_WEB_PORTS, *MAIL_PORTS)
    listed_ports: tuple[tuple[str, int], ...] = ()
    """Patterns of host names with the ports that the user has listed, which may serve HTTP or mail."""


class OutsideHost(msgspec.Struct, kw_only=True):
    """A host, or another place outside the run, that a process has asked for."""

    name: str
    process: str
    refused: bool = False
    """Whether its name was unknown to the process after its start."""
    refused_at_start: bool = False
    resolved: bool = False
    called: bool = False
    rejected: bool = False
    """Whether a handshake of TLS has failed."""
    unsupported: list[str] = []
    """What its stand-in could only answer with an error."""
    stopped: int = 0
    """The attempts that were stopped to protect real data."""
    consent: str = "--resend"
    """The option that would have let those attempts through."""

    @property
    def service(self) -> str:
        return self.process.rpartition("-")[0]

    @property
    def is_untested(self) -> bool:
        """Whether work that was meant for it may never have been seen."""
        return self.refused or self.rejected or bool(self.unsupported) or (self.resolved and not self.called)


def sentences(hosts: Sequence[OutsideHost]) -> list[str]:
    """What became of the outside hosts, for the user."""
    groups = {
        "stand-ins answered in place of {}; stand_ins in polyarch.yaml sets their answers": [
            one for one in hosts if one.called
        ],
        "a client rejected the certificate of the stand-in for {}, so that work was not tested": [
            one for one in hosts if one.rejected
        ],
        "no request of HTTP or SMTP reached the stand-in for {}, so that work was not tested": [
            one for one in hosts if one.resolved and not (one.called or one.rejected)
        ],
        "no stand-in replaces {}, so that work was not tested": [one for one in hosts if one.refused],
        "{} could not be reached during the start; for that, list it under stand_ins in polyarch.yaml": [
            one for one in hosts if one.refused_at_start and not one.refused
        ],
    }
    said = [text.format(_listed(those)) for text, those in groups.items() if those]
    for name, lacks in {one.name: one.unsupported for one in hosts if one.unsupported}.items():
        said.append(f"the stand-in for {name} answered 501, because it does not support {' or '.join(lacks)}")
    if stopped := about_the_seal(hosts):
        said.insert(0, stopped)
    return said


def about_the_seal(hosts: Sequence[OutsideHost]) -> str:
    """What was stopped to protect real data, and the ways out; empty if nothing was."""
    said = []
    for consent, cure in CURES.items():
        if stopped := [host for host in hosts if host.stopped and host.consent == consent]:
            said.append(
                f"attempts to reach {_listed(stopped)} were stopped to protect your real data. {cure}"
            )
    return "; ".join([*(sentence.rstrip(".") for sentence in said[:-1]), *said[-1:]])


def is_about_the_seal(message: str) -> bool:
    """Whether an error says that something was stopped to protect real data."""
    return any(cure.removesuffix(".") in message for cure in CURES.values())


def attempts_in(hosts: Iterable[OutsideHost]) -> Counter[tuple[str, str]]:
    """The numbers of stopped attempts, by process and place."""
    return Counter({(host.process, host.name): host.stopped for host in hosts if host.stopped})


def stopped_since(before: Counter[tuple[str, str]], hosts: Iterable[OutsideHost]) -> list[OutsideHost]:
    """The places at which there have been more attempts than ``before``."""
    return [host for host in hosts if host.stopped > before[host.process, host.name]]


def _listed(hosts: Sequence[OutsideHost]) -> str:
    callers: dict[str, dict[str, None]] = {}
    for one in hosts:
        callers.setdefault(one.name, {})[one.service] = None
    names = [f"{name} (for {', '.join(services)})" for name, services in sorted(callers.items())]
    return ", ".join(names[:_SHOWN]) + (f" and {len(names) - _SHOWN} more" if names[_SHOWN:] else "")
