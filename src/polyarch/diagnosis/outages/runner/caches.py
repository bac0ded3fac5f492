"""Tells a cache that refills from lost data."""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Collection

from polyarch.diagnosis.copy.observing.stores import Stores
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.own_systems.products.product import Contents
from polyarch.runtimes.links.protocols.names import without_values


def forget_refilled(stores: Stores, seen: Observed) -> None:
    """Withdraw the loss of keys that requests have brought back."""
    if seen.loss and seen.before and seen.before.unit == "key":
        now = stores.subject.wait(functools.partial(stores.look, seen.part, seen.before.sizes))
        named = stores.subject.is_cache(seen.part)
        if now is not None and has_refilled(seen.before, now, named=named, lost=seen.loss.names):
            seen.loss, seen.before = None, dataclasses.replace(seen.before, forgets={}, folder="")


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
