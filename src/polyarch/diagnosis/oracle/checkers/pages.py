"""Compares what people are shown after an experiment with what they are shown after undisturbed runs.

Each element must have its usual words, but elements may change places: a database may list rows in any order.
A word that the undisturbed runs do not have in common varies by itself.  It excuses one unknown word, so that
a token cannot hide a further row."""

from __future__ import annotations

import array
import functools
import itertools
import operator
from collections import Counter
from collections.abc import Collection, Sequence
from typing import NamedTuple

from polyarch.diagnosis.oracle.checkers.times_of_day import with_clocks_alike
from polyarch.diagnosis.oracle.observation import Observation, Page


class PageDifference(NamedTuple):
    """A page beside an undisturbed one."""

    page: Page
    usual: Page
    missing: tuple[str, ...] = ()
    surplus: tuple[str, ...] = ()
    is_rearranged: bool = False
    """Whether it has the usual words in other places."""

    @property
    def is_a_failure(self) -> bool:
        """Whether it is a new server error."""
        return self.page.status >= 500 > self.usual.status

    @property
    def sentence(self) -> str:
        """``Afterwards POST /login answers 500.``"""
        page = self.page
        if not page.status:
            what = "gets no answer"
        elif page.status != self.usual.status:
            what = f"answers {page.status}"
        elif self.missing or self.surplus or self.is_rearranged:
            what = "shows something else than usual"
        else:
            what = "redirects elsewhere"
        return f"Afterwards {page.request} {what}."


class Readings(NamedTuple):
    """A page before a write, after it, and after a restart."""

    before: Page
    warm: Page
    cold: Page


def is_stale(rounds: Sequence[Readings]) -> bool:
    """Whether the page has changed only with the restart.  Several rounds show what any restart changes."""
    before = [readings.before for readings in rounds]
    return all(
        0 < cold.status < 500 and not page_difference(before, warm) and page_difference(before, cold)
        for _, warm, cold in rounds
    )


def page_differences(references: Sequence[Observation], seen: Observation) -> list[PageDifference] | None:
    """In the journey's order.  None unless all runs are valid, and have gone through the same steps."""
    steps = [page.request for page in seen.pages]
    for run in *references, seen:
        if not run.is_valid or not run.pages or [page.request for page in run.pages] != steps:
            return None
    compared = map(page_difference, zip(*(run.pages for run in references)), seen.pages)
    return [*filter(None, compared)]


def consequence(differences: Sequence[PageDifference], seen: Observation) -> str:
    """The sentence about the first server error, or else about the first difference, from which the others
    may merely follow.  A request that has failed would change the pages even if it had left nothing."""
    differences = [difference for difference in differences if not difference.page.is_out_of_reach]
    errors = [difference for difference in differences if difference.is_a_failure]
    has_failed = any(not answer.accepted for answer in seen.answers)
    telling = errors or ([] if has_failed else differences)
    return telling[0].sentence if telling else ""


def page_difference(samples: Sequence[Page], page: Page) -> PageDifference | None:
    """How one page differs from its undisturbed samples."""
    alike = [sample for sample in samples if sample.status == page.status]
    if not alike:
        return PageDifference(page, samples[0])
    if any(_unusual([sample.location for sample in alike], page.location)):
        return PageDifference(page, alike[0])
    if any((sample.words, sample.elements) == (page.words, page.elements) for sample in alike):
        return None
    *usual, shown = with_clocks_alike([*alike, page])
    missing, surplus = _unusual([sample.words for sample in usual], shown.words)
    if missing or surplus:
        return PageDifference(page, alike[0], missing, surplus)
    steady = _steady_words([*usual, shown])
    owed = set.intersection(*(_elements(sample, steady) for sample in usual))
    return PageDifference(page, alike[0], is_rearranged=True) if owed - _elements(shown, steady) else None


def order_difference(samples: Sequence[Page], page: Page) -> PageDifference | None:
    """How a page with the usual words differs from the order that all samples have.  It must have been read
    from the very same rows as one of them, since a rewind moves rows within their tables."""
    pages = with_clocks_alike([*samples, page])
    steady = _steady_words(pages)
    *usual, shown = (tuple(word for word in one.words if word in steady) for one in pages)
    is_other = len({*usual}) == 1 and shown != usual[0]
    return PageDifference(page, samples[0], is_rearranged=True) if is_other else None


def _steady_words(pages: Sequence[Page]) -> set[str]:
    """The words that each page has equally often."""
    counts = ({*Counter(page.words).items()} for page in pages)
    return {word for word, _ in set.intersection(*counts)}


def _elements(page: Page, steady: Collection[str]) -> set[int]:
    """For each element, a sum of its steady words that does not depend on their order."""
    sums = [*itertools.accumulate((hash(word) if word in steady else 0 for word in page.words), initial=0)]
    bounds = array.array("I", page.elements)
    return {sums[end] - sums[begin] for begin, end in zip(bounds[::2], bounds[1::2])} - {0}


def _unusual(
    samples: Sequence[Sequence[str]], words: Sequence[str]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """The words that are missing, and those that are too many."""
    if words in samples:
        return (), ()
    counts = [Counter(sample) for sample in samples]
    steady = functools.reduce(operator.and_, counts)
    varying = max((count - steady).total() for count in counts)
    shown = Counter(words)
    missing, others = steady - shown, shown - steady
    is_excused = not missing and others.total() <= varying
    return tuple(missing), () if is_excused else tuple(others)
