"""Tells the damage that a user would notice from that in bookkeeping, such as a history or a timestamp."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.oracle.checkers.differences import Item


def is_users_data(item: Item, requests: Sequence[Request]) -> bool:
    """Whether it holds what one of these requests has sent, or is a stock or a call to a partner."""
    if item.kind.unit == "call" or item.kind.verb == "fall":
        return True
    for request in requests:
        entered = request.entered if isinstance(request, Shown) else set()
        for work in request.usual.effect.by_kind.get(item.kind, ()):
            if work.is_marked or any(value in entered for _, value in work.cells):
                return True
    return False


def users_data_first(items: Sequence[Item], requests: Sequence[Request]) -> list[Item]:
    """The items in the order in which a sentence should name them."""
    return sorted(items, key=lambda item: not is_users_data(item, requests))
