"""Finds out, on a fresh copy of the system, which recorded writes a load can repeat.

The writes are sent again in their order.  After each, new users try it as a visit.  The journey has every
write, so one that is hard to repeat is left out here."""

from __future__ import annotations

import contextlib
import dataclasses
import html
import itertools
import json
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import Any

from polyarch.core.random_text import UUID
from polyarch.own_systems.workload.recording.attempts import Attempts, Unlike
from polyarch.own_systems.workload.recording.exchanges import Exchange, polls
from polyarch.own_systems.workload.recording.reading_back import ReadBack, Trial, read_back_for
from polyarch.own_systems.workload.recording.slots import Slot
from polyarch.own_systems.workload.recording.steps import Steps
from polyarch.own_systems.workload.sending.logins import LOGIN
from polyarch.own_systems.workload.setup import STARTING
from polyarch.own_systems.workload.shapes import shape_of
from polyarch.own_systems.workload.statuses import words_of

LOGOUT = re.compile(r"(log|sign)[_-]?(out|off)", re.IGNORECASE)
REMOVAL = re.compile(r"/(delete|remove|destroy)\b", re.IGNORECASE)
_PROSE = re.compile(
    r"title|name$|slug|text$|body|content$|comment$|message$|subject|descr|note$|e_?mail$", re.I
)
_NO_TEXT = re.compile(r"(?is)on|off|true|false|null|none|yes|[\d\W_TZ]*|[{\[/].*|http://localhost.*")
_EARLIER = 5
"""The most writes or pages that a visit takes from before.  A checkout has about as many."""
_MOST_VISITS, _MOST_PAGES = 12, 3
"""With more, a short outage would not meet each of them."""


@dataclasses.dataclass
class Visit:
    """Recorded requests that new users can repeat."""

    chain: list[Exchange]
    uniques: set[str]
    read_back: ReadBack | None = None


class Rehearsal:
    """Sorts a recording into a setup and visits."""

    def __init__(
        self, exchanges: Sequence[Exchange], steps: Steps, attempts: Attempts, phase: Callable[[str], object]
    ) -> None:
        self.exchanges, self.steps, self.links = exchanges, steps, steps.links
        self.attempts, self.phase, self.polls = attempts, phase, polls(exchanges)
        self.once: list[Exchange] = []
        """The writes of the setup."""
        self.visits: list[Visit] = []
        self.notes: list[str] = []
        self._sent: set[Exchange] = set()
        self._account = -1
        """The position of the latest sign-up or login.  Visits take nothing from before it."""
        self._pages: dict[Exchange, list[Exchange]] = {}
        """The reads that a write needs, although it takes no value from them."""
        self._repeatable: dict[Exchange, Visit] = {}

    async def run(self) -> None:
        """Afterwards it has the setup, the visits, and notes on what is left out."""
        writes = self._writes()
        for number, write in enumerate(writes, 1):
            if len(self.visits) == _MOST_VISITS:
                self.notes.append(f"Later writes are in no visit: a draft has at most {_MOST_VISITS} visits")
                break
            self.phase(f"trying write {number} of {len(writes)}")
            if _removes(write):
                self.notes.append(f"{write} is in no visit: a load deletes nothing")
                continue
            try:
                await self._as_recorded(write)
            except Unlike as problem:
                self.notes.append(f"{write} is in no visit: on a fresh copy, {problem}")
                continue
            if self._is_of_an_account(write):
                if self._account < 0:  # the first pages of an installer
                    self.once += [one.chain[-1] for one in self.visits if not one.read_back]
                    self.visits = [one for one in self.visits if one.read_back]
                self.once.append(write)
                self._account = write.number
            elif write.response.status < 400:
                await self._sort(write)
        self._choose()
        last = max([self._account, *(one.chain[-1].number for one in self.visits)])
        self.once = [one for one in self.once if one.number <= last]
        await self._browse()

    def _writes(self) -> list[Exchange]:
        """Those that have worked, without polls and the last logout."""
        sources = {link.source for those in self.links.of.values() for link in those.values()}
        found: list[Exchange] = []
        for one in (one for one in reversed(self.exchanges) if one.writes and one not in self.polls):
            status = one.response.status
            is_corrected = not one.redirects and any(
                later.redirects and self._shape(later) == self._shape(one) for later in found[:1]
            )
            if status >= 500 or ((status >= 400 or shape_of(one.response).is_error) and one not in sources):
                said = words_of(one.response.body[:20_000].decode(errors="replace"))[:120]
                self.notes.insert(0, f"{one} is in no visit: it got {status} when it was recorded: {said}")
            elif not is_corrected and (not _logs_out(one) or any(map(self._has_password, found))):
                found.insert(0, one)
        return found

    def _has_password(self, write: Exchange) -> bool:
        return any(slot.part != "login" and self.links.is_password(slot) for slot in self.links.slots[write])

    def _is_of_an_account(self, write: Exchange) -> bool:
        links = (pair for those in self.links.of.values() for pair in those.items())
        gives_a_token = any(slot.name == "authorization" and link.source is write for slot, link in links)
        logs_in = LOGIN.search(write.path) and write.response.cookies
        return bool(self._has_password(write) or gives_a_token or logs_in or _logs_out(write))

    # -- as recorded --------------------------------------------------------------------------------------

    def needs(self, wanted: Iterable[Exchange], after: int = -1) -> list[Exchange]:
        """These requests, and those after a position from which they take values, in their order."""
        found = list(dict.fromkeys(wanted))
        for one in found:
            more = [link.source for slot, link in self.links.of[one].items() if slot.part != "referer"]
            more += self._pages.get(one, ())
            for slot in (slot for slot in self.links.slots[one] if slot.part != "referer"):
                maker = self.links.first_sent.get(slot.value)
                if maker in self._repeatable and slot.value in self._repeatable[maker].uniques:
                    more.append(maker)
            is_wanted = (
                m for m in dict.fromkeys(more) if m.number > after and (after < 0 or m not in self.once)
            )
            found += [other for other in is_wanted if other not in found]
        return sorted(found, key=lambda one: one.number)

    async def _as_recorded(self, write: Exchange) -> None:
        """Send a write as the setup.  If that fails, visit the pages before it first."""
        earlier = [one for one in self.exchanges if one.number < write.number]
        since = max((one.number for one in earlier if one.writes), default=-1)
        pages = [
            one for one in earlier if one.number > since and one.page.status < 400 and one not in self.polls
        ]
        jars = dict(zip(earlier, [{}, *(one.jar.cookies for one in earlier)]))
        needed = self.needs([write])
        givers = {
            name: next((other for other in needed if other in pages and other.page.cookies), one)
            for one in pages
            for name in one.jar.cookies.keys() - jars[one].keys()
        }
        self._pages[write] = [*givers.values(), *filter(_logs_out, pages)]
        try:
            await self._set_up(write)
        except Unlike:
            self._sent -= {*pages}
            self._pages[write] = pages[-_EARLIER:]
            await self._set_up(write)

    async def _set_up(self, write: Exchange) -> None:
        x = self.attempts.x
        for one in [one for one in self.needs([write]) if one not in self._sent]:
            if one.writes and one is not write:
                raise Unlike(f"it needs {one}, which is left out")
            is_early = not one.writes and self._account == max(
                (sent.number for sent in self._sent), default=-1
            )
            until = x.now + STARTING if is_early else x.now  # a system may start again after its installer
            while one not in self._sent:
                try:
                    await self.attempts.send(0, [(one, self._for_all(one, (), self._sent))])
                    self._sent.add(one)
                except Unlike:
                    if x.now >= until:
                        raise
                    await x.sleep(0.5)

    def _for_all(
        self, one: Exchange, uniques: Collection[str], known: Collection[Exchange]
    ) -> dict[str, Any]:
        """A step that captures for any later request.  What only reads would use may be missing."""
        step = self.steps.step(one, uniques, known, self.links.of)
        vital = self.steps.step(one, uniques, known, (other for other in self.exchanges if other.writes))
        return {**step, "vital": vital.get("capture", {})}

    # -- as a visit ---------------------------------------------------------------------------------------

    def _typed(self, write: Exchange) -> list[Slot]:
        """The values that the user or the page's script has made up for a write."""
        pages = [one for one in self.exchanges if one.number < write.number][-10:]
        last = write.path.rstrip("/").rpartition("/")[2]

        def is_typed(slot: Slot) -> bool:
            if slot in self.links.of[write] or slot.value in self.steps.passwords:
                return False
            if slot.part == "path":
                is_new = self.links.first_sent[slot.value] is write
                return (
                    is_new
                    and slot.value == last
                    and (write.method == "PUT" or bool(re.search(r"\d{4}", last)))
                )
            if slot.part not in ("field", "query") or any(
                p.fields.get(slot.name) == slot.value for p in pages
            ):
                return False
            sender = self.links.first_sent[slot.value]
            if sender is not write and (sender in self.once or sender in self._repeatable):
                return False
            if slot.name == "id" or UUID.fullmatch(slot.value):
                return True
            is_offered = any(slot.value.encode(errors="replace") in page.page.body for page in pages)
            return not _NO_TEXT.fullmatch(slot.value) and bool(_PROSE.search(slot.name) or not is_offered)

        return list(filter(is_typed, self.links.slots[write]))

    def _shape(self, write: Exchange) -> tuple[object, ...]:
        """What writes of one kind have in common."""

        def varies(slot: Slot) -> bool:
            is_word = slot.part == "path" or re.search("(?i)action|operation|query|method|cmd", slot.name)
            return (
                slot in self.links.of[write]
                or not is_word
                or bool(re.search(r"\d", slot.value) and slot.part == "path")
            )

        slots = (slot for slot in self.links.slots[write] if slot.part in ("path", "query", "field"))
        named = (("" if s.part == "path" else s.name, "" if varies(s) else s.value) for s in slots)
        return write.service, write.method, *dict.fromkeys(named)

    def _takes_a_row_by_its_place(self, write: Exchange) -> bool:
        """Whether it sends an id from a list to which the recording has added that row.  Under load,
        another row stands there."""
        for slot, link in self.links.of[write].items():
            page = link.source.landing or link.source
            is_id = slot.part == "path" or (
                slot.part in ("query", "field") and slot.name.lower().endswith("id")
            )
            is_listed = is_id and not page.writes and re.match(r"regex:|json:(.*\.)?\d", link.where)
            earlier = (
                one for one in self.exchanges if one.number < page.number and one.target == page.target
            )
            if is_listed and any(
                not one.writes and slot.value.encode() not in one.page.body for one in earlier
            ):
                return True
            if is_listed and self._lists_a_new_row(page, slot.value):
                return True
        return False

    def _lists_a_new_row(self, page: Exchange, value: str) -> bool:
        """Whether a page that all visits share is the first to show an id, after a write that it lists."""
        earlier = [asked for asked in self.exchanges if asked.number < page.number]
        if any(value.encode(errors="replace") in asked.response.body for asked in earlier):
            return False
        sources = (
            link.source for slot, link in self.links.of.get(page, {}).items() if slot.part != "referer"
        )
        if any(source in self._repeatable for source in sources):
            return False
        typed = {
            text for asked in earlier if asked in self._repeatable for text in self._repeatable[asked].uniques
        }
        if any(slot.value in typed for slot in self.links.slots.get(page, ())):
            return False  # each visit searches for its own row
        shown = html.unescape(page.page.body.decode(errors="replace"))
        return any(text in shown or json.dumps(text) in shown for text in typed)

    async def _sort(self, write: Exchange) -> None:
        if self._takes_a_row_by_its_place(write):
            self.notes.append(f"{write} is in no visit: it finds its row by its place in a list")
            return
        typed, shape = self._typed(write), self._shape(write)
        for other, like in self._repeatable.items():
            if other.number > self._account and self._shape(other) == shape:
                names = {slot.name for slot in self.links.slots[other] if slot.value in like.uniques}
                own = {slot.value for slot in typed if slot.name in names}
                self._repeatable[write] = Visit(self._chain([write]), own)
                return
        try:
            self._repeatable[write] = await self._first_that_works(write, typed)
            self.visits.append(self._repeatable[write])
        except Unlike as problem:
            self.notes.append(f"{write} is in no visit: when it is repeated, {problem}")
            self.once.append(write)  # later visits may depend on it

    async def _first_that_works(self, write: Exchange, typed: Sequence[Slot]) -> Visit:
        likely, every = frozenset(_likely(typed)), frozenset(slot.value for slot in typed)
        reason = ""
        for chain in self._chains(write):
            earlier = (self._repeatable[one] for one in chain if one in self._repeatable)
            inherited = {value for visit in earlier for value in visit.uniques}
            for own in dict.fromkeys([likely or every, every, frozenset[str]()]):
                try:
                    visit = await self._tried_as(Visit(chain, inherited | own), own)
                except Unlike as problem:
                    reason = str(problem)
                    continue
                if visit.read_back or likely or not own:  # otherwise it may name what does not exist
                    return visit
        raise Unlike(reason)

    def _chain(self, writes: Sequence[Exchange]) -> list[Exchange]:
        direct = self.needs(writes, self._account)
        whole = {
            step
            for one in direct
            for step in (self._repeatable[one].chain if one in self._repeatable else [one])
        }
        return sorted((one for one in whole if one not in self.once), key=lambda one: one.number)

    def _chains(self, write: Exchange) -> Iterator[list[Exchange]]:
        """The write with what it is known to need.  Then also with the writes before it that have shown no
        result of their own, as an order needs a filled basket."""
        alone = self._chain([write])
        yield alone
        unfinished = itertools.takewhile(lambda visit: not visit.read_back, reversed(self.visits[-_EARLIER:]))
        longer = self._chain([write, *(visit.chain[-1] for visit in unfinished)])
        if longer != alone:
            yield longer

    def _shared(self) -> set[Exchange]:
        """The requests whose values the setup can give to all users."""
        return {one for one in self._sent if one.number <= self._account or one in self.once}

    async def _tried_as(self, visit: Visit, own: Collection[str]) -> Visit:
        known = {*self._shared(), *visit.chain}
        trial = Trial(self.attempts, [(one, self._for_all(one, visit.uniques, known)) for one in visit.chain])
        for _ in range(3):
            await trial.again()
        later = [one for one in self.links.of if one.number > visit.chain[-1].number and not one.writes]
        reads = [
            (one, self.steps.step(one, visit.uniques, known, ()))
            for one in later
            if self._is_known(one, known)
        ]
        public = {*map(self.links.privacy.mask, own)}  # a read-back may quote them
        visit.read_back = await read_back_for(trial, reads, public, has_others=len(visit.uniques) > len(own))
        return visit

    def _is_known(self, read: Exchange, known: Collection[Exchange]) -> bool:
        has_values = all(link.source in known for link in self.links.of[read].values())
        return has_values and read.response.status < 300 and not _logs_out(read)

    def _choose(self) -> None:
        """Drop the visits that only begin another, and those that wrote nothing when they were shown."""
        if any(visit.chain[-1].has_effect for visit in self.visits):
            for idle in [one for one in self.visits if not (one.read_back or one.chain[-1].has_effect)]:
                self.notes.append(f"{idle.chain[-1]} has no visit of its own: it changed no stored data")
                self.visits.remove(idle)
        inner = {one for visit in self.visits for one in visit.chain[:-1]}
        self.visits = [visit for visit in self.visits if visit.read_back or visit.chain[-1] not in inner]

    async def _browse(self) -> None:
        """Add a visit of a few pages that need nothing but the setup.  The page to which a write leads
        often shows what the shared account has just done, so its answers would differ without any fault."""
        pages, shared = dict[str, Exchange](), self._shared()
        used = {one.path for visit in self.visits for one in visit.chain if not one.writes}
        used |= {one.landing.path for one in self.exchanges if one.writes and one.landing}
        for one in (one for one in self.exchanges if not one.writes and one.number > self._account):
            is_a_page = not one.is_of_a_script and one not in self.polls
            is_alone = self._is_known(one, shared) and self.needs([one], max(self._account, 0)) == [one]
            if is_a_page and is_alone and one.path not in {*used, *pages} and len(pages) < _MOST_PAGES:
                with contextlib.suppress(Unlike):
                    step = self.steps.step(one, (), shared, ())
                    answer, _ = await self.attempts.send(self.attempts.new_user(), [(one, step)])
                    pages |= {} if "location" in answer.headers else {one.path: one}
        self.visits += [Visit([page], set()) for page in pages.values()]


def displacing(exchanges: Sequence[Exchange]) -> set[str]:
    """The people who log in just before an earlier one writes again.  Visits share one set of cookies, so
    that write would be made from the wrong account."""
    found, seen = set[str](), set[str]()
    for one, following in itertools.pairwise(one for one in exchanges if one.writes):
        if one.sender not in seen and one.response.cookies and following.sender in seen - found:
            found.add(one.sender)
        seen.add(one.sender)
    return found


def _logs_out(one: Exchange) -> bool:
    return bool(LOGOUT.search(one.target) or (one.method == "DELETE" and LOGIN.search(one.path)))


def _removes(write: Exchange) -> bool:
    return (write.method == "DELETE" or bool(REMOVAL.search(write.path))) and not _logs_out(write)


def _is_key(slot: Slot) -> bool:
    is_named = slot.part == "path" and re.search(r"\d", slot.value)
    return bool(is_named or UUID.fullmatch(slot.value) or re.search("(?i)^id$|idempoten", slot.name))


def _likely(typed: Sequence[Slot]) -> set[str]:
    """The keys and the prose.  Another value may as well name something that must exist."""
    return {
        s.value
        for s in typed
        if _is_key(s) or (s.part != "path" and (_PROSE.search(s.name) or " " in s.value))
    }
