"""Says what has become of each piece of a request's work, apart from ids, clocks, caches and logs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple

from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.aims import KILLED, REFUSED, Aim
from polyarch.diagnosis.oracle.checkers.wording import (
    described,
    ignore_entry,
    name_of,
    shown,
    told,
)
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.effects import Comparison, Pattern
from polyarch.diagnosis.oracle.usual.facts import KEY, MARK, TIME, Fact, Kind, Place, clocks_of
from polyarch.diagnosis.oracle.usual.ids import is_a_skipped_id
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import is_write, recognises_repeats, verb_of
from polyarch.runtimes.links.protocols.names import MAIL, may_write

State = Literal["done", "missing", "repeated", "left", "replaced", "added", "queued", "erased"]
"""``left``: a state in the middle of the work.  ``replaced``: a row that got an unusual value after the
fault, which may record a failure.  ``added``: something that no undisturbed run writes."""


class Item(NamedTuple):
    """What has become of one piece of work."""

    state: State
    kind: Kind
    clause: str
    doubtful: bool = False
    entry: str = ""
    """The entry of ``ignore`` that leaves it out, if that names more than its kind."""
    word: str = ""
    """For ``replaced``: the new value, if that is a plain word such as a status."""

    @property
    def ignore(self) -> str:
        """The entry of ``ignore`` that leaves it out."""
        return self.entry or ignore_entry(self.kind)


def items_of(usual: Usual, seen: Observation) -> list[Item]:
    """Those of a request that has met a fault."""
    compared, answer = usual.compare(seen), seen.answers[-1]
    items = [*_items(usual, seen, compared), *_of_clocks(usual, seen), *guesses(compared)]
    items += _of_lifetimes(usual, seen, compared)
    items = [about_all_rows(item, compared) for item in dict.fromkeys(items)]
    if usual.is_read_back and answer.found is not None:
        return _with_read_back(items, answer.found, accepted=answer.accepted)
    return items


def traces_of_work(usual: Usual, items: Sequence[Item]) -> list[Item]:
    """What a failed request has left.  Neither an unused token nor a row that only says that it was called
    off is any of its work."""
    left = [item for item in items if item.state != "missing"]
    is_called_off = all(item.state == "replaced" and item.word for item in left)
    return [] if is_called_off or _has_left_only_a_token(usual, items) else left


def is_a_token(usual: Usual, kind: Kind) -> bool:
    """Whether it is a new row with nothing but times and random values, as a session has.  After a rewind, a
    serial id, a reference or a value of the request would be the same each time."""
    if (kind.verb, kind.unit) != ("insert", "row"):
        return False
    own = usual.effect.by_kind.get(kind, [])
    return bool(own) and all(value in (TIME, None) for work in own for _, value in work.cells)


def _has_left_only_a_token(usual: Usual, items: Sequence[Item]) -> bool:
    """Whether a token was stored that its user never got, and only a timestamp is missing beside it."""
    stamps = {one.kind for one in usual.effect.patterns if (one.kind.column, TIME) in one.cells}
    tokens = [one for one in items if one.state == "done" and is_a_token(usual, one.kind)]
    missing = [one for one in items if one.state == "missing" and one.kind in (*stamps, *usual.clocks)]
    return bool(tokens and missing) and len(tokens) + len(missing) == len(items)


def about_all_rows(item: Item, compared: Comparison) -> Item:
    """Rows that differ are separate pieces of work, but a sentence about their table must count them all."""
    kind = item.kind
    if item.entry or kind.verb not in ("insert", "delete") or compared.pieces[kind] < 2:
        return item
    usual, observed = compared.rows(kind)
    if item.state == "done":
        return item._replace(clause=told(kind, frozenset(), observed, observed))
    return item._replace(clause=told(kind, frozenset(), usual, observed)) if usual != observed else item


def _with_read_back(items: Sequence[Item], found: int, *, accepted: bool) -> list[Item]:
    """The read-back is the user's own word on what matters, so it settles doubts about keys that expire."""
    kind = Kind(Place("", ""), "insert", "", "read-back")
    if found > 1:
        return [*items, Item("repeated", kind, "the read-back finds it twice")]
    if found:
        return [*items, Item("done", kind, "the read-back finds it")]
    if accepted or any(one.state == "missing" and one.doubtful for one in items):
        return [*items, Item("missing", kind, "the read-back does not find it")]
    return [*items]


def _items(usual: Usual, seen: Observation, compared: Comparison) -> Iterator[Item]:
    work: Pattern | None
    times, amounts = dict(compared.times), dict(compared.amounts)
    varied, alone = Counter[Pattern](), []
    for fact in (one for one in compared.strays if not usual.is_optional(one)):
        work = usual.effect.nearest(fact, times)
        if fact.kind.verb != "delete" and usual.is_queued(fact):
            yield Item("queued", fact.kind, told(fact.kind, fact.cells, 0, fact.amount))
        elif work and fact.kind.verb in ("insert", "set") and fact.kind.unit != "line":
            varied[work] += 1
            yield from _variant(usual, seen, work, fact, amounts[work] + varied[work])
        elif work and fact.kind.verb == "delete" and amounts[work] < work.least:
            amounts[work] += 1
            times[work] = amounts[work] / work.least
        elif (
            fact.expires
            and fact.kind.verb == "insert"
            and any(map(fact.kind.place.is_named_by, usual.writes))
        ):
            continue  # undisturbed runs remove it, and so will time; the next visit shows whether it blocks
        elif fact.kind.unit != "line":  # lines that only a failure writes are its log
            alone.append(fact)
    for kind, fact in {one.kind: one for one in alone}.items():
        whole = fact._replace(amount=sum(one.amount for one in alone if one.kind == kind))
        if not _logs_the_error(usual, seen, whole):
            yield _stray(usual, seen, whole, compared.matched)
    judged = set()
    for (work, amount), often in zip(amounts.items(), times.values()):
        is_varied = work in varied
        # Rows of one table that have met the same fate get the same verdict.
        value = frozenset(cell for cell in work.cells if cell[0] != KEY) if work.kind.verb == "set" else None
        fate = work.kind, value, work.least, work.most, work.expires, work.is_id, amount, often, is_varied
        if fate not in judged and not usual.is_optional(work) and (amount or not is_varied):
            judged.add(fate)
            yield from _of_work(usual, seen, work, amount, max(often, float(is_varied)))


def guesses(compared: Comparison) -> Iterator[Item]:
    """A doubt for each unusual number that is harmless only if it is an id."""
    for kind in compared.guessed:
        clause = f"{name_of(kind)} has an unusual number that may be an id"
        yield Item("left", kind, clause, doubtful=True)
        yield Item("repeated", kind, clause, doubtful=True)


def _of_lifetimes(usual: Usual, seen: Observation, compared: Comparison) -> Iterator[Item]:
    """New keys that have their usual values, but not their usual lifetimes."""
    arrived = Counter(timed.call.name for timed in seen.calls if timed.arrived)
    expiries = (call for call in usual.writes if "EXPIRE" in verb_of(call).upper())
    lost = [call for call in expiries if arrived[call.name] < call.occurrence]
    keys = (fact for fact in compared.matched if fact.kind.unit in ("key", "entry"))
    for fact in keys:
        kind, work = fact.kind, usual.effect.work_of(fact)
        if kind.verb != "insert" or work is None:
            continue
        if work.expires and not fact.expires:
            yield Item("left", kind, f"the key {name_of(kind)} never expires")
        elif fact.expires and not work.expires:
            yield Item("left", kind, f"the key {name_of(kind)} still expires", usual.is_doubtful(work))
        elif any(map(kind.place.is_named_by, lost)) and not usual.is_optional(work):
            yield Item("left", kind, f"the key {name_of(kind)} does not get its new lifetime", doubtful=True)


def _of_clocks(usual: Usual, seen: Observation) -> Iterator[Item]:
    """A time that has not moved is missed only if some write or commit did not arrive."""
    moved = clocks_of(seen.changes, ()) if usual.clocks else ()
    arrived = Counter(one.call.name for one in seen.calls if one.arrived)
    for kind in usual.clocks:
        is_cut = any(
            arrived[call.name] < call.occurrence
            for call in usual.calls
            if usual.may_touch(call, kind.place) and may_write(call.name)
        )
        if kind in moved or is_cut:
            yield Item(
                "done" if kind in moved else "missing", kind, told(kind, frozenset(), 1, kind in moved), True
            )


def _of_work(usual: Usual, seen: Observation, work: Pattern, amount: float, times: float) -> Iterator[Item]:
    kind, doubtful = work.kind, usual.is_doubtful(work)
    clause = told(kind, work.cells, work.least if work.least == work.most else 0, amount)
    writes = _writes_to(usual, seen.calls, kind)
    if times > 1 and kind.place.table == MAIL:  # a repeated mail is only a risk
        yield Item("done", kind, clause, doubtful)
    elif times > 1:
        yield Item("repeated", kind, clause, _may_be_harmless(usual, seen, work, writes))
    elif times == 1:
        is_undone = not work.is_exact and _has_reacted(usual, seen, kind) and not seen.answers[-1].accepted
        yield Item("done", kind, clause, doubtful or is_undone)
        is_resent = len(writes) > len(_writes_to(usual, [*usual.calls.values()], kind))
        if not work.is_exact and not work.is_id and (is_resent or amount >= 2 * work.most):
            yield Item("repeated", kind, f"{name_of(kind)} is written again, with a value that varies", True)
    else:
        if kind.place.table == MAIL and seen.answers[-1].accepted:
            doubtful = not any(map(_ends_all_attempts_to_mail, seen.aims))
        doubtful = doubtful or usual.is_of_the_next_page(kind, only=not times)
        yield Item("left" if times else "missing", kind, clause, doubtful)


def _ends_all_attempts_to_mail(aim: Aim) -> bool:
    """After one failed call, a later attempt may bring the mail.  But a refusal has outlasted them all, and
    a killed program remembers none."""
    return aim.way == KILLED or (aim.way == REFUSED and aim.call.name == MAIL)


def _may_be_harmless(usual: Usual, seen: Observation, work: Pattern, writes: Sequence[Timed]) -> bool:
    """Whether work that looks repeated may not be."""
    kind = work.kind
    if kind.verb in ("rise", "fall"):
        return work.least == 1 and bool(hints.COUNTS_ATTEMPTS.search(name_of(kind)))
    if kind.unit != "call":
        return kind.unit == "message" or usual.is_doubtful(work)
    sent = [one.http for one in writes if one.http]
    if not sent:
        return True
    if kind.place.store not in usual.context.products:
        return any(one.may_have_key for one in sent)
    earlier = (one.http for one in _writes_to(usual, [*usual.calls.values()], kind) if one.http)
    is_recognised = recognises_repeats(sent, earlier)
    may_be_stored = any(kind.place.store in place.store.split("+") for place in usual.stored.places)
    is_found_once = seen.answers[-1].found == 1 and not usual.stored.patterns
    return is_recognised or may_be_stored or is_found_once or any(one.may_have_key for one in sent)


def _variant(usual: Usual, seen: Observation, work: Pattern, fact: Fact, rows: float) -> Iterator[Item]:
    """A row that is like a usual one, except for some values."""
    kind, doubtful, values = fact.kind, usual.is_doubtful(fact), dict(sorted(fact.cells, key=str))
    unlike = sorted(((c, old, values.get(c)) for c, old in work.cells - fact.cells), key=str)
    unlike = [one for one in unlike if not is_a_skipped_id(usual.samples[0], seen, kind, *one)] or unlike
    novel = [one for one in unlike if one[2] not in (None, "", 0) and MARK not in str(one[2])]
    column, old, new = min(novel or unlike, key=lambda one: (not shown(one[0], one[2]), one[0] == KEY))
    name = name_of(kind, column.replace(KEY, ""))
    clause = f"{name} is {described(column, new)}"
    if old in (None, "") or shown(column, old):
        clause += f" instead of {described(column, old)}"
    ratios = {c: b / a for c, a, b in unlike if isinstance(a, float) and isinstance(b, float) and a}
    doubtful = doubtful or (rows <= work.most and usual.is_of_the_next_page(kind, only=False))
    is_recorded = bool(novel) and _has_reacted(usual, seen, kind)
    if rows > work.most and -1 in ratios.values():
        yield Item("added", kind, clause)
    elif rows > work.most:
        is_resent = any(one.struck and kind.place.is_named_by(one.call) for one in seen.calls)
        yield Item(
            "repeated",
            kind,
            told(kind, work.cells, work.least, rows),
            doubtful or (is_recorded and not is_resent),
        )
    elif multiples := [c for c, ratio in ratios.items() if ratio > 1 and ratio.is_integer()]:
        counts_attempts = all(hints.COUNTS_ATTEMPTS.search(name_of(kind, c)) for c in multiples)
        yield Item("repeated", kind, clause, counts_attempts and old == 1, name)
    elif is_recorded:
        word = shown(column, new) if isinstance(new, str) else ""
        entry = f"{name}={word}" if word and not seen.answers[-1].accepted else name
        yield Item("replaced", kind, clause, doubtful, entry, word)
    else:
        yield Item("left", kind, clause, doubtful, name)
        if doubtful and not usual.is_doubtful(fact):  # the row itself is there
            yield Item("done", kind, told(kind, work.cells, 0, 1))


def _logs_the_error(usual: Usual, seen: Observation, fact: Fact) -> bool:
    """Whether a failed request adds it after the fault, to a table that it otherwise leaves alone.  A refund
    would share a value with the work."""
    kind = fact.kind
    if seen.answers[0].accepted or kind.verb != "insert" or kind.unit not in ("row", "document"):
        return False
    if kind.place in usual.effect.places or any(map(kind.place.is_named_by, usual.calls)):
        return False
    work = usual.facts(usual.samples[0])
    if any(other.kind.unit == "call" or _values(fact) & _values(other) for other in work):
        return False
    return _has_reacted(usual, seen, kind)


def _stray(usual: Usual, seen: Observation, fact: Fact, matched: Sequence[Fact]) -> Item:
    """A change that is like no usual one."""
    kind, doubtful = fact.kind, usual.is_doubtful(fact)
    clause = told(kind, fact.cells, 0, fact.amount)
    grows = kind._replace(verb="insert") in usual.effect.by_kind
    if kind.verb == "delete" and grows and not doubtful and any(aim.way == KILLED for aim in seen.aims):
        return Item("erased", kind, clause)
    is_passing = any(kind.place.is_named_by(call) for call in usual.writes)
    is_note = kind.verb not in ("insert", "delete") and kind.place in usual.effect.places
    is_misplaced = kind in usual.effect.by_kind
    if is_misplaced or (is_passing and not (is_note and _has_reacted(usual, seen, kind))):
        return Item("left", kind, clause, doubtful)
    undoes = any(one.kind.unit == "call" and one.kind.place.store == kind.place.store for one in matched)
    refers = not is_passing and not doubtful and any(_values(fact) & _values(one) for one in matched)
    return Item("added", kind, clause, doubtful=not (undoes or refers))


def _values(fact: Fact) -> set[float | str]:
    """Those by which a refund would refer to a charge."""
    values = [value for _, value in fact.cells if value and value not in (TIME, "true", "false")]
    steps = [fact.amount] if fact.kind.verb in ("rise", "fall") else []
    return {abs(v) if isinstance(v, float) else MARK if MARK in v else v for v in (*values, *steps)} - {1.0}


def _writes_to(usual: Usual, calls: Sequence[Timed], kind: Kind) -> list[Timed]:
    writes = (one for one in calls if is_write(one) and one.arrived)
    return [one for one in writes if usual.may_touch(one.call, kind.place) or kind.place.table in one.tables]


def _has_reacted(usual: Usual, seen: Observation, kind: Kind) -> bool:
    """Whether the system may have written here after the fault.  If not, it has stopped half-way."""
    fault = min((one.begin for one in seen.calls if one.struck), default=0.0)
    is_traced = all(aim.way != KILLED for aim in seen.aims)  # a program is not traced while it starts
    is_wired = kind.place.store in usual.context.feeds or (is_traced and usual.has_calls_to(kind.place))
    return not is_wired or any(one.begin > fault for one in _writes_to(usual, seen.calls, kind))
