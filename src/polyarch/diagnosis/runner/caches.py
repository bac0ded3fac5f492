"""Tells a cache that refills from lost data."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Sequence

from polyarch.components.call_names import without_values
from polyarch.diagnosis.runner.breaking import Observed
from polyarch.diagnosis.series import Experiment, Series
from polyarch.diagnosis.stores import Contents, Stores


class Caches(Series):
    """Withdraws the loss of keys that requests have brought back."""

    def __init__(self, stores: Stores, observed: Sequence[Observed]) -> None:
        self.stores, self.observed, self.reviewed = stores, observed, 0

    def after(self, experiment: Experiment) -> None:
        self.review()

    def review(self) -> None:
        """Look at the losses of the latest experiments."""
        for seen in self.observed[self.reviewed :]:
            if seen.loss and seen.before and seen.before.unit == "key":
                subject = self.stores.subject
                now = subject.session.outside(self.stores.look(seen.part, seen.before.sizes))
                named = subject.is_cache(seen.part)
                if now is not None and has_refilled(seen.before, now, named=named, lost=seen.loss.names):
                    seen.loss, seen.before = None, dataclasses.replace(seen.before, forgets={}, folder="")
        self.reviewed = len(self.observed)


def has_refilled(before: Contents, now: Contents, *, named: bool, lost: Collection[str] = ()) -> bool:
    """Whether in each family of keys, some of the same keys are back.  New sessions have other keys, and a
    counter begins again.  ``named``: the store is called a cache, so new keys that expire count as well.
    Only the ``lost`` keys can come back, if the others may be from a snapshot."""
    if lost and not now.started_empty:
        before = dataclasses.replace(before, sizes={key: before.sizes[key] for key in lost})
    same = [
        key for key, size in before.sizes.items() if now.sizes.get(key) == size and key not in before.queues
    ]
    lasting = {
        key
        for key, size in before.sizes.items()
        if key not in before.expires and now.sizes.get(key, size) != size
    }
    back = {*map(without_values, [*same, *(now.expires if named else ())])}
    return not lasting and all(without_values(key) in back for key in before.sizes)
