"""The entry of one experiment in the table of failures."""

from __future__ import annotations

from collections import Counter

import msgspec

from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.oracle.ways import BACKLOG, DEPLOY, EVENTS
from polyarch.experiment.probes.outage import card_of
from polyarch.experiment.results.run import BlastRadius, Consequences
from polyarch.experiment.trial.spec import Question


def card_for(question: Question, seen: Observed, work: Counter[str], rate: float) -> BlastRadius:
    """``work``: what is wrong with the writes that were read back."""
    outage = seen.outage
    where = seen.part, seen.process, seen.way
    kinds = outage.kinds
    if seen.way in EVENTS:
        met_work = seen.interrupted or seen.way not in (DEPLOY, BACKLOG)
        kinds = {done.name: True for done in outage.hit if done.outcome == "ok" and met_work}
    card = card_of(question, outage, kinds, *where, rate, seen.seconds)
    consequences = Consequences(
        ended=seen.ended, stay_down=seen.stay_down,
        changed=seen.changed, lasting=tuple(seen.lasting), lost=work["lost"], twice=work["twice"],
        unreported=work["unreported"],
    )  # fmt: skip
    return msgspec.structs.replace(
        card,
        consequences=None if consequences == Consequences() else consequences,
        recovery_s=card.recovery_s if seen.recovered else None,
    )
