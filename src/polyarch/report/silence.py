"""Reports how the loss of a machine, which falls silent, differs from the death of a process, which refuses
connections."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.experiment.results.run import BlastRadius, Comparison
from polyarch.report.document import Cell, Grid, Row
from polyarch.report.figures import affected, number, several

_KINDS = "A dead process refuses connections; a lost machine is silent"


def pairs(c: Comparison) -> list[tuple[BlastRadius, BlastRadius]]:
    """The effects of a role's dead process and of its lost machine, where both were measured."""
    dead = {(card.architecture, card.role): card for card in c.blast_radius if card.way == "crash"}
    lost = (card for silence in c.silences for card in silence.effects)
    return [(dead[key], card) for card in lost if (key := (card.architecture, card.role)) in dead]


def survival(c: Comparison, sturdy: Sequence[str]) -> list[str]:
    """Whether the architectures that survive a dead process also survive a lost machine."""
    own = {name: [pair for pair in pairs(c) if pair[0].architecture == name] for name in sturdy}
    failing = [name for name, those in own.items() if any(_worse(*pair) for pair in those)]
    wrong = {one.architecture: one.violated for one in c.silences if one.violated}
    unharmed = {
        name: max(lost.stall_s or 0.0 for _, lost in those)
        for name, those in own.items()
        if those and name not in wrong and not any(affected(card) for pair in those for card in pair)
    }
    said = (
        [f"If a lost machine falls silent, operations keep failing with {several(failing)}."]
        if failing
        else []
    )
    said += [
        f"After the loss of a machine, {name} violates: {several(those)}." for name, those in wrong.items()
    ]
    if unharmed:
        waits = [
            f"{number(seconds)} s" + f" with {name}" * (len(unharmed) > 1)
            for name, seconds in unharmed.items()
            if seconds
        ]
        price = f", but some answers take up to {several(waits)}" if waits else ""
        survive = "survives" if len(unharmed) == 1 else "survive"
        said.append(f"{several(unharmed)} also {survive} a machine that falls silent{price}.")
    return said


def _worse(dead: BlastRadius, lost: BlastRadius) -> bool:
    """Whether more stops or fails for as long as the machine is away."""
    if dead.partly:  # all of a rare kind may fail by chance
        return not lost.working
    return bool({*lost.stopped, *lost.partly} - {*dead.stopped})


def _differ(dead: BlastRadius, lost: BlastRadius) -> bool:
    if _worse(dead, lost):
        return True
    if affected(dead):
        return False
    newly_lost = bool(lost.lost + lost.unknown) != bool(dead.lost + dead.unknown)
    return newly_lost or (lost.stall_s or 0.0) > 2 * (dead.stall_s or 0.0)


def _effect(card: BlastRadius) -> Cell:
    if what := affected(card):
        return Cell(f"stops {what}", "bad")
    lost = card.lost + card.unknown
    said = [f"{number(lost)} lost"] if lost else []
    said += [f"waits up to {number(card.stall_s)} s"] if card.stall_s else []
    return Cell(", ".join(said)) if said else Cell("no effect", "good")


def differences(c: Comparison) -> list[Grid]:
    """The roles for which the kind of loss matters."""
    rows: list[Row] = [
        [dead.architecture, dead.role, _effect(dead), _effect(lost)]
        for dead, lost in pairs(c)
        if _differ(dead, lost)
    ]
    names = ["architecture", "without", "process dies", "machine is lost"]
    return (
        [
            Grid(
                "Where a lost machine differs from a dead process",
                names,
                rows,
                words=True,
                note=f"{_KINDS}.  Unlisted parts fare about the same either way.",
            )
        ]
        if rows
        else []
    )


def note(c: Comparison) -> str:
    """The kinds of loss that were tested, unless ``differences`` shows them; how to test the other one."""
    crashes = [card for card in c.blast_radius if card.way == "crash"]
    if not crashes or len(crashes) < len(c.blast_radius) or differences(c):
        return ""
    if c.silences:
        return f"{_KINDS}.  Here silence stops nothing more."
    card = min(crashes, key=lambda card: card.single_point_of_failure)
    fault = f"--on sim --fault power:{card.process}@1"
    return f"A killed process refuses connections; for a silent machine, run {card.architecture} with {fault}"
