"""``polyarch laws``: published numbers and exact values, measured on the node code that users run."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Sequence
from typing import Annotated

from cyclopts import Parameter as Option
from rich.markup import escape
from rich.table import Table

from polyarch.cli import options, output
from polyarch.core.suggestions import shell_line
from polyarch.evidence.laws.engine import Law, LawRecord, LawsRecord, check, select
from polyarch.evidence.laws.measured import Measured, code_behind
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import save
from polyarch.experiment.settings.options import workers as checked
from polyarch.experiment.settings.paths import check_file
from polyarch.experiment.workers.pool import spread_over
from polyarch.report.document import Cell, Document, Grid, Row
from polyarch.report.figures import counted, several
from polyarch.report.table import shown


def laws_(
    *ids: Annotated[str, Option(help="A law's id (RA-01), or a prefix (RA).  [default: all]")],
    seed: options.Seed = 0,
    list_: Annotated[
        bool, Option(name="--list", help="List the laws without checking them.", negative=())
    ] = False,
    again: Annotated[
        bool, Option(help="Measure again instead of using stored results.", negative=())
    ] = False,
    workers: options.Workers = None,
    json: options.Json = None,
    full: options.Full = False,
    **parameters: options.Parameters,
) -> int:
    """Check published numbers and theoretical values on the architectures of the catalogue.

    Where a formula gives the expected value, a law takes other parameters than the published ones, as further
    options: ``polyarch laws RA-01 --n 7``.  Settings that take minutes are measured only if you give the full
    id of a law.  Measurements are kept in ~/.cache/polyarch/evidence/laws and repeated when the code behind
    them changes, so an interrupted run loses nothing.  Exit code 1: a law does not hold; 3: this machine
    cannot measure one.
    """
    chosen = select(ids)
    given = _given(chosen, parameters)
    check_file("--json", json, outputs.RECORD)
    if not 0 <= seed < 2**62:
        raise BadUse(f"--seed takes an integer from 0 to 2^62 - 1, not {seed}")
    if list_:
        _list(chosen)
        return 0
    named = {name.strip().upper() for name in ids}
    for law in chosen:
        code_behind(law.id, law.module)  # read now, because files may change during the measurements
    known, records, interrupted = Measured(again=again), [], False
    computed = spread_over(checked(workers))
    with computed, output.progress(quiet=json == "-", spins=False) as tell:
        try:
            for at, (law, its) in enumerate(zip(chosen, given)):
                told = functools.partial(_tell, tell, law.id, at, len(chosen))
                records.append(check(law, seed, its, whole=law.id in named, known=known, tell=told))
        except KeyboardInterrupt:
            interrupted = True
    record = LawsRecord(tuple(records), seed, interrupted)
    if json != "-" and records:
        out = output.console()
        out.print(*shown(_document(record), out.width, full=full), sep="\n")
    if json:
        save(record, json)
    if interrupted:
        sys.stderr.write("Finished measurements are stored: run the same command to continue.\n")
        return 130
    if record.holds:
        return 0
    return 3 if all(law.holds or law.lacking for law in records) else 1


def _tell(tell: Callable[..., None], id: str, before: int, count: int, part: float) -> None:
    tell(id, before + part, count)


def _given(chosen: Sequence[Law], words: dict[str, str]) -> list[dict[str, str]]:
    """Assign the remaining options to the laws as parameters."""
    given = {option.replace("-", "_"): word for option, word in words.items()}
    own = sorted({p.option for law in chosen for p in law.parameters.values()})
    for option in (name.replace("_", "-") for name in given):
        if option not in own:
            meant = catalogue.near(option, [*own, "seed", "list", "json", "again"])
            takes = f"they take --{', --'.join(own)}" if own else "they have no parameters"
            known = f"{takes}, and otherwise the published settings"
            hint = f"did you mean --{meant}?" if meant else known
            raise BadUse(f"unknown option --{option} for these laws; {hint}")
    each = [{name: word for name, word in given.items() if name in law.parameters} for law in chosen]
    for law, its in zip(chosen, each):
        try:
            law.settings(its)
        except ValueError as error:
            raise BadUse(f"{law.id}: {error}" if len(chosen) > 1 else str(error)) from None
    return each


def _list(chosen: Sequence[Law]) -> None:
    table = Table(box=None, padding=(0, 2, 0, 0))
    for name in ("id", "architecture", "claim", "parameters"):
        table.add_column(name, no_wrap=name == "id")
    for law in chosen:
        own = "\n".join(f"--{p.option} {law.takes(p.name)}" for p in law.parameters.values())
        table.add_row(f"[bold]{law.id}[/]", law.architecture, escape(law.claim), escape(own))
    output.console().print(table)


def _document(record: LawsRecord) -> Document:
    """Each law with its result, the figures that do not hold, and the total."""
    laws, failed = record.laws, [law.id for law in record.laws if not (law.holds or law.lacking)]
    rows: list[Row] = [[law.id, law.claim, _verdict(law)] for law in laws]
    wrong: list[Row] = [[law.id, line] for law in laws if law.id in failed for line in law.wrong]
    notes = [f"{law.id} ({law.source}): {law.note}" for law in laws if law.note]
    seed = {"seed": record.seed or None}
    more = [
        f"{counted(len(law.skipped), 'more setting')} with {shell_line('laws', law.id, options=seed)}"
        for law in laws
        if law.skipped
    ]
    measured = [law for law in laws if not law.lacking]
    answer = [f"{len(measured) - len(failed)} of {len(measured)} laws hold."] if measured else []
    if failed:
        answer.append(f"These do not: {several(failed)}.")
    answer += [f"{law.id} was not measured, because {law.lacking}." for law in laws if law.lacking]
    return Document(
        title=f"Laws, from seed {record.seed} on",
        about=f"{sum(law.seconds for law in laws):.0f} s of measurements",
        answer=answer,
        brief=[
            Grid("What was tested", ["law", "claim", "verdict"], rows, words=True),
            Grid("What does not hold", ["law", "figure"], wrong, words=True),
        ],
        details=[_figures(law) for law in laws],
        notes=[*notes, *more],
    )


def _verdict(law: LawRecord) -> Cell:
    if law.lacking:
        return Cell("not measured", "quiet")
    return Cell("holds", "good") if law.holds else Cell("WRONG", "bad")


def _figures(law: LawRecord) -> Grid:
    names = dict.fromkeys((*law.expected, *law.measured))
    rows: list[Row] = [
        [name, _figure(law.expected.get(name)), _figure(law.measured.get(name)), law.tolerance.get(name, "")]
        for name in names
    ]
    return Grid(f"{law.id}: {law.claim}", ["", "expected", "measured", "tolerance"], rows)


def _figure(value: float | int | bool | None) -> str:
    if value is None:
        return "-"
    if isinstance(value, bool):
        return "yes" if value else "no"
    return f"{value:,}" if isinstance(value, int) else f"{value:.6g}"
