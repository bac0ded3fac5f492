"""Names what a finding has damaged, in words that stay the same from run to run."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Sequence

from msgspec.structs import replace

from polyarch.core.redaction import redacted, redacted_field
from polyarch.diagnosis.findings.record import Finding, Piece
from polyarch.diagnosis.oracle.checkers.differences import Item
from polyarch.diagnosis.oracle.checkers.wording import name_of
from polyarch.diagnosis.oracle.usual.effects import Comparison, Pattern
from polyarch.diagnosis.oracle.usual.facts import Cells

BYPASSED, SERVER_ERROR = "a refusal is bypassed", "a server error"
UNNOTICED, MIXED_UP = "the user sees a success", "a user gets another's answer"
_NOUNS = {"insert": "additions", "delete": "deletions", "rise": "rise", "fall": "fall", "set": "change"}
_STATES = {"missing": "missing", "repeated": "surplus"}
_MOST_PIECES = 20
"""More rows of one table are a bulk, whose damage is one."""


def damage_of(items: Iterable[Item], compared: Comparison | None = None) -> tuple[str, ...]:
    """``missing rise: purses.balance in db``"""
    return tuple(sorted({_name_of_damage(item, compared) for item in items}))


def _name_of_damage(item: Item, compared: Comparison | None) -> str:
    """Rows are counted if possible, because the samples decide whether a further row looks like a repetition
    or like something else."""
    kind, state = item.kind, _STATES.get(item.state, "wrong")
    if compared and kind.verb in ("insert", "delete") and kind in compared.totals:
        usual, observed = compared.rows(kind)
        state = "wrong"
        if usual != observed:
            state = "surplus" if observed > usual else "missing"
    where = f"{name_of(kind)} in {kind.place.store}" if kind.place.store else kind.unit
    return f"{state} {_NOUNS[kind.verb]}: {where}"


def pieces_of(items: Iterable[Item], compared: Comparison) -> tuple[Piece, ...]:
    """Which of the usual rows each damage has hit."""
    found: list[Piece] = []
    for name, kind in sorted({(_name_of_damage(item, compared), item.kind) for item in items}):
        usual = [work for work in compared.times if work.kind == kind]
        if 0 < len(usual) <= _MOST_PIECES:
            damaged = _damaged_among(usual, compared)
            found += (Piece(name, _checksums(work.cells), work not in damaged) for work in usual)
    return tuple(found)


def _damaged_among(usual: Sequence[Pattern], compared: Comparison) -> list[Pattern]:
    """A further row shifts the serial ids of the later ones, so each row counts for the one that it
    resembles most."""
    amounts = {work: compared.amounts[work] for work in usual}
    for fact in compared.strays:
        if fact.kind == usual[0].kind:
            amounts[max(usual, key=lambda work: len(work.cells & fact.cells))] += fact.amount
    miscounted = [work for work in usual if not work.least <= amounts[work] <= work.most]
    return miscounted or [work for work in usual if compared.times[work] != 1] or [*usual]


def _checksums(cells: Cells) -> str:
    texts = (f"{column}={redacted_field(column, str(value))}" for column, value in cells)
    return " ".join(sorted(hashlib.sha256(ascii(text).encode()).hexdigest()[:6] for text in texts))


def has_same_rows(pieces: Sequence[Piece], known: Iterable[Finding]) -> bool:
    """Whether the known findings have damaged all the rows that are damaged now.  Ids and values change
    between runs, so a known row stands for the present ones that resemble it most."""
    old_pieces = [old for finding in known for old in finding.pieces if not old.is_spared]
    for piece in (piece for piece in pieces if not piece.is_spared):
        rivals = [rival for rival in pieces if rival.damage == piece.damage]
        olds = [old for old in old_pieces if redacted(old.damage) == redacted(piece.damage)]
        if olds and not any(_is_likest(piece, rivals, old) for old in olds):
            return False
    return True


def _is_likest(piece: Piece, rivals: Sequence[Piece], old: Piece) -> bool:
    cells = {*old.cells.split()}
    in_common = {rival: len(cells.intersection(rival.cells.split())) for rival in rivals}
    return in_common[piece] == max(in_common.values())


def merged_by(gist: Callable[[Finding], object], findings: Iterable[Finding]) -> list[Finding]:
    """The first of each gist and severity.  It takes over the damage of the others, for a later baseline."""
    first: dict[object, Finding] = {}
    for finding in findings:
        key = gist(finding), finding.severity, bool(finding.new)
        kept = first.get(key, finding)
        damage = tuple(dict.fromkeys((*kept.damage, *finding.damage)))
        pieces = tuple(dict.fromkeys((*kept.pieces, *finding.pieces)))
        first[key] = replace(kept, damage=damage, pieces=pieces)
    return [*first.values()]
