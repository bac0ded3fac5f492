"""Asking many peers the same question."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import TypeVar

from polyarch.core import Failure, settle
from polyarch.core.tasks import running_task

T = TypeVar("T")

_PAGES = 64  # pages grow until this many hold all addresses
_QUICK = 0.1  # seconds; after a slower page, a larger one might run into timeouts


async def in_pages(
    addresses: tuple[str, ...], ask: Callable[[tuple[str, ...]], Awaitable[Sequence[T]]], size: int = 256
) -> list[T]:
    """Call ``ask`` with ``size`` addresses at a time, and join its results.  Large overlays get larger pages:
    otherwise asking a million peers takes seconds, in which all their upkeep is simulated."""
    now = (await running_task()).env.now
    results, at = list[T](), 0
    while page := addresses[at : at + size]:
        begun = now()
        results += await ask(page)
        at += size
        if size * _PAGES < len(addresses) and now() - begun < _QUICK:
            size *= 2
    return results


async def answers(
    addresses: Iterable[str], ask: Callable[[str], Awaitable[T]], at_once: int = 256
) -> dict[str, T]:
    """Call ``ask`` with each address, in pages of at least ``at_once``; the answers by address, without the
    failures."""
    asked = tuple(addresses)
    told = await in_pages(asked, lambda page: settle(*map(ask, page)), at_once)
    return {a: answer for a, answer in zip(asked, told, strict=True) if not isinstance(answer, Failure)}
