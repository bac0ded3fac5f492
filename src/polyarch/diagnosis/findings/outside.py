"""What the outage of a stand-in for an outside host shows."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

import msgspec

from polyarch.diagnosis.findings.of_outages import NOT_TRIED, Repeat
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.call_records import PROMISED, Gap
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.oracle.usual.reach import Reach
from polyarch.diagnosis.oracle.ways import REFUSALS, USUAL, WAYS
from polyarch.own_systems.description.outside import OutsideHost
from polyarch.runtimes.links.protocols.names import may_write

_WAYS = ("crash", "pause", *REFUSALS)
_ADVICE = {
    "single": "You cannot keep {host} up: queue this work and retry it, or tell the user to come back.",
    "confirmed-early": "Keep the work in a store until {host} has accepted it, and retry until then.",
}
"""In place of the advice that only the host's owner could follow."""


class Outside(NamedTuple):
    """The hosts that have been asked for."""

    hosts: Sequence[OutsideHost]
    reach: Reach

    @property
    def stand_ins(self) -> list[str]:
        """Those that requests reach."""
        return sorted({one.name for one in self.hosts if one.resolved} & self.reach.services)

    def experiments(self, ways: Sequence[str], chosen: Collection[str]) -> list[tuple[str, str]]:
        """The pairs of host and way, for the chosen stand-ins."""
        hosts = [name for name in self.stand_ins if name in (chosen or [name])]
        return [(host, way) for way in _WAYS if way in ways or tuple(ways) == USUAL for host in hosts]

    def advised(self, finding: Finding) -> Finding:
        """A finding with advice that the user can follow."""
        if finding.service not in self.stand_ins or finding.cause not in _ADVICE:
            return finding
        advice = _ADVICE[finding.cause].format(host=finding.service) + NOT_TRIED
        return msgspec.structs.replace(finding, advice=advice)

    def unnoticed(self, observed: Sequence[Observed], repeat: Repeat) -> list[Finding]:
        """A risk for each stand-in or mail server without which a request that writes to it succeeds."""
        written = {host for _, host, what in self.reach.caused if may_write(what)} & {*self.stand_ins}
        mail_servers = {host for _, host, what in self.reach.caused if what.startswith("MAIL")}
        written |= mail_servers
        found: dict[str, Finding] = {}
        for seen in (seen for seen in observed if seen.part in written and seen.way != "pause"):
            host, outage = seen.part, seen.outage
            during = (done for done in outage.hit if outage.struck < done.start and done.end < outage.restart)
            kinds = sorted(
                {d.name for d in during if d.outcome == "ok" and host in seen.reaches.get(d.name, ())}
            )
            if kinds and host not in found:
                work = "its mail is ever sent" if host in mail_servers else "that work is made up later"
                found[host] = Finding(
                    kind="risk", part=host, fault=seen.way, cause="outside-unnoticed", request=kinds[0],
                    evidence=f"While {host} {WAYS[seen.way].words.present}, {kinds[0]} succeeds without it. "
                    f"Whether {work} was not checked.",
                    advice=_ADVICE["confirmed-early"].format(host=host) + NOT_TRIED,
                    service=host, repeat=repeat(host, seen.way),
                )  # fmt: skip
        return list(found.values())


def _unseen(host: OutsideHost) -> str:
    if host.stopped:
        return f"{host.service} was kept from reaching {host.name}, so that work was not seen."
    return f"What {host.service} sends to {host.name} was not seen."


def gaps_outside(hosts: Sequence[OutsideHost], ignored: Collection[str]) -> list[Gap]:
    """A gap for each stand-in or sealed host that a service could not talk to."""
    return [
        Gap(
            f"{one.service} at {one.name}",
            PROMISED,
            _unseen(one),
            (one.name,),
        )
        for one in hosts
        if (one.stopped or (one.resolved and one.is_untested)) and one.name not in ignored
    ]
