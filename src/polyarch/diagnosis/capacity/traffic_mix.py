"""The shares of the requests if no access log gives them.  One use logs in far more often than real traffic
does, and hashing a password is slow."""

import re
from collections import Counter
from collections.abc import Mapping

from polyarch.diagnosis.capacity.costs import Measurement
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.oracle.hints import PASSWORD

USUAL = {"reads": 90, "other writes": 9, "logins and sign-ups": 1}
"""Assumed percentages.  The shares of the groups that a journey lacks go to the others, in proportion."""
_READS, _WRITES, LOGINS = USUAL
_SCALE = 1000


def group_of(step: Shown) -> str:
    """The key of ``USUAL`` for a request."""
    names = (re.sub(r"_?\d$", "", slot.name) for slot in step.slots if slot.part in ("field", "query"))
    if any(PASSWORD.fullmatch(name) for name in names):
        return LOGINS
    return _READS if step.is_read else _WRITES


def groups_of(measured: Measurement) -> dict[str, str]:
    """By kind of request."""
    return {kind: group_of(cost.step) for kind, cost in measured.costs.items()}


def usual_mix(counts: Mapping[str, int], groups: Mapping[str, str]) -> Counter[str]:
    """Within each group, the kinds keep the proportions of the journey."""
    totals = Counter[str]()
    for kind, group in groups.items():
        totals[group] += counts[kind]
    weights = {kind: _SCALE * USUAL[group] * counts[kind] / totals[group] for kind, group in groups.items()}
    return Counter({kind: max(1, round(weight)) for kind, weight in weights.items()})
