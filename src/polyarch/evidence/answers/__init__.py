"""The comparisons that answer each architecture's question (*What is the problem with this?*).

``polyarch answer NAME`` runs them on ``sim`` and fills the sentence of each with its results; the first
is the short answer.  Each is a ``polyarch compare`` that can be repeated with other values.  This package
contains only the questions: which architectures, what is varied, which figures.  The sizes are chosen so that
an answer takes seconds; the laws (``polyarch laws``) compare the same figures with theory at the sizes of the
papers.

There is a file for each family of the catalogue.  The last comparison of each architecture measures its
``tradeoff``.  One with neither is compared with the simplest one for its job.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

from polyarch.core import Architecture
from polyarch.evidence.answers.spec import Shown, beside, traded
from polyarch.experiment import catalogue

QUESTIONS = {
    "agreement": "What does agreement cost, and what does it give?",
    "client-server": "How scalable is this?  What does a crash of the server cost?",
    "clusters": "Where does it stop scaling, and why?",
    "data": "What does spreading the data cost, and what does it give?",
    "services": "What does splitting cost, and what does isolation give?",
    "tiers": "What does each tier cost, and what does it give?",
}
"""By family: the question of architectures whose file asks none."""

SIMPLEST = {
    "bank": "single_server", "compute": "single_threaded", "files": "client_server", "kv": "single_server",
    "lookup": "central_index", "pages": "client_server", "session": "stateful_servers",
    "shop": "client_server",
}  # fmt: skip
"""By job: the baseline for other architectures."""


def answers_of(kind: type[Architecture], called: str = "") -> Sequence[Shown]:
    """The comparisons that answer an architecture's question; ``called``: the path of a user's own
    architecture."""
    job = catalogue.offered(kind)[0].name
    is_built_in = catalogue.architectures().get(kind.name) is kind
    declared = (traded(job, called or kind.name, kind.tradeoff),) if kind.tradeoff else ()
    if is_built_in and kind.name in ANSWERS:
        return (*ANSWERS[kind.name], *declared)
    return declared or (beside(job, called or kind.name, SIMPLEST.get(job, kind.name)),)


ANSWERS: dict[str, Sequence[Shown]] = {
    name: shown
    for module in catalogue.defining_modules(sys.modules[__name__])
    for name, shown in getattr(module, "ANSWERS", {}).items()
}
"""By architecture."""
