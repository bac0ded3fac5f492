"""Tells a one-time banner, such as "Saved!", from state that another instance lacks.

A banner is a few further words on a page of HTML, which are gone when its reader reloads the page."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.diagnosis.checks.architectures.findings import finding
from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged
from polyarch.diagnosis.copy.scenario import FIRST, SECOND, Outcome, Restore, Send, Steps
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.checkers.pages import page_difference
from polyarch.diagnosis.oracle.observation import Page

BANNER = "banner-in-memory"
_MOST_WORDS = 30


def is_a_banner(known: Unchanged, usual: Outcome, other: Outcome, earlier: Sequence[Page]) -> Steps[bool]:
    """Whether a reload removes all that the first and the second instance have just shown differently.
    ``earlier``: what the second has shown there before, of which it may have kept an outdated copy."""
    step, difference = usual.step, known.difference(other, usual)
    is_html = step.is_read and "html" in usual.response.content_type
    if not (is_html and difference and difference.page) or difference.rows:
        return False
    if (usual.page.status, usual.page.location) != (other.page.status, other.page.location):
        return False
    further = len(usual.page.words) - len(other.page.words)
    if not 0 < abs(further) <= _MOST_WORDS:
        return False
    if further < 0 and any({*difference.page.surplus} <= {*page.words} for page in earlier):
        return False
    instance, plain = (FIRST, other) if further > 0 else (SECOND, usual)
    reloads = []
    for _ in range(2):  # the second shows which words vary by themselves
        reload = yield from Send(step, instance, is_aside=True)
        reloads.append(reload.page)
        if reload.seen.changes:
            yield Restore(reload.before)
    return not page_difference(reloads, plain.page)


def about_banners(differences: Sequence[Difference]) -> Finding:
    """A warning, since no data is lost."""
    return finding(
        differences,
        cause=BANNER,
        severity="warning",
        title="A one-time message shows on only one instance",
        evidence=f"On a second instance, {differences[0].clause}. After a reload, both show the same.",
        advice="If users must see it, keep it in their session or in a cookie.",
    )
