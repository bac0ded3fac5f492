"""Finds the request that shows whether the write of a drafted visit is there."""

from __future__ import annotations

import contextlib
import dataclasses
import re
from collections.abc import Collection, Iterator, Sequence
from typing import Any, NamedTuple
from urllib.parse import quote

from polyarch.core import Response
from polyarch.core.random_text import UUID
from polyarch.own_systems.workload.recording.attempts import Attempts, Unlike
from polyarch.own_systems.workload.recording.exchanges import Exchange
from polyarch.own_systems.workload.recording.steps import with_unique

Drafted = tuple[Exchange, dict[str, Any]]

_CANDIDATES = 8
_BEYOND_A_PAGE, _FILLING = 110, 20.0
"""A list is a read-back only if it still shows the first and the last of so many writes, which must take no
more than so many seconds.  Otherwise its pages would make writes look lost."""
_BATCH = 12
"""Writes between two looks at the list.  Most pages hold 10, 20 or 25 rows."""


class ReadBack(NamedTuple):
    """A recorded read, and what its answer must contain."""

    read: Exchange
    expect: dict[str, str] = {}


class Trial:
    """The repetitions of a visit."""

    def __init__(self, attempts: Attempts, steps: Sequence[Drafted]) -> None:
        self.attempts, self.steps = attempts, steps
        self.made: list[tuple[int, str]] = []
        """Each user, with the value of its ``{unique}``."""

    async def again(self) -> None:
        """Let a new user make the visit."""
        user = self.attempts.new_user()
        self.made.append((user, (await self.attempts.send(user, self.steps))[1]))

    async def seen(self, read: Drafted, at: int) -> str:
        """What one of the users gets for a read."""
        response, _ = await self.attempts.send(self.made[at][0], [read])
        return "" if "location" in response.headers else response.body.decode(errors="replace")

    async def shows(self, read: Drafted, before: str) -> bool:
        """Whether the first and the latest user both see their ``{unique}``, after this text."""
        for at in 0, -1:
            if before + self.made[at][1] not in await self.seen(read, at):
                return False
        return True


def likely_reads(exchanges: Sequence[Exchange]) -> Iterator[Exchange]:
    """The exchanges; and after each write, the reads that would find it by the conventions of REST."""
    for one in exchanges:
        yield one
        if one.writes and one.method != "DELETE" and one.response.status < 400 and not one.landing:
            ids = (one.jar.value_at(f"json:{path}", one.response) for path in ("id", "data.id"))
            location = re.sub(r"^https?://[^/]*", "", one.response.headers.get("location", ""))
            targets = [f"{one.path.rstrip('/')}/{quote(id)}" for id in ids if id and one.method == "POST"]
            headers = {
                name: value
                for name, value in one.headers.items()
                if re.match("authorization|x-.*(key|token|nonce)", name)
            }
            for target in (location, *targets, one.path if one.method != "POST" else ""):
                if target.startswith("/"):
                    yield dataclasses.replace(
                        one,
                        method="GET",
                        target=target,
                        headers=headers,
                        body=b"",
                        response=Response(200),
                        jar=type(one.jar)(),
                        number=one.number + 1,
                    )


async def read_back_for(
    trial: Trial, reads: Sequence[Drafted], texts: Collection[str], *, has_others: bool
) -> ReadBack | None:
    """The best of these reads.  ``texts``: the values of the last write that have got ``{unique}``.
    ``has_others``: whether earlier writes of the visit have it too."""
    _, step = trial.steps[-1]
    ends = (
        re.search(r"[A-Za-z0-9 ]{0,30}(?=\0)", with_unique(text, "\0"))
        for text in sorted(texts)
        if not UUID.fullmatch(text) and not text.isdigit()
    )
    befores = [found[0].lstrip() for found in ends if found]
    own = [f"{{{name}}}" for name in step.get("capture", ())]
    own += ["{unique"] if texts and not has_others else []

    def is_addressed(read: Drafted) -> bool:
        return any(name in read[1]["ask"].split()[1] for name in own)

    def may_show(read: Drafted) -> bool:
        body = read[0].page.body
        return is_addressed(read) or not body or any(text.strip().encode() in body for text in befores)

    distinct = {read[1]["ask"]: read for read in reads if may_show(read)}
    lists = []
    for read in sorted(distinct.values(), key=lambda read: (not is_addressed(read), not read[0].page.body))[
        :_CANDIDATES
    ]:
        with contextlib.suppress(Unlike):
            first = await trial.seen(read, 0)
            if befores and trial.made[0][1] not in first and read[0].page.body:
                await trial.attempts.x.sleep(1.0)  # a worker may store it
                first = await trial.seen(read, 0)
            before = next((text for text in befores if text + trial.made[0][1] in first), None)
            if before is None:
                if not befores and is_addressed(read) and first and first != await trial.seen(read, -1):
                    return ReadBack(read[0])
            elif not await trial.shows(read, before):
                await trial.attempts.x.sleep(1.0)
                lists += [(read, before)] if await trial.shows(read, before) else []
            elif trial.made[-1][1] in await trial.seen(read, 0):
                lists.append((read, before))
            else:
                return ReadBack(read[0], {rf"regex:{before}(\d+)": "{unique}"} if has_others else {})
    return await _unpaged(trial, lists)


async def _unpaged(trial: Trial, lists: Sequence[tuple[Drafted, str]]) -> ReadBack | None:
    x = trial.attempts.x
    with contextlib.suppress(Unlike):
        while lists:
            if len(trial.made) >= _BEYOND_A_PAGE:
                return ReadBack(lists[0][0][0])
            until = x.now + _FILLING * _BATCH / _BEYOND_A_PAGE
            for _ in range(_BATCH):
                await trial.again()
                if x.now > until:
                    return None
            if not await trial.shows(*lists[0]):
                await x.sleep(2.0)
            lists = [one for one in lists if await trial.shows(*one)]
    return None
