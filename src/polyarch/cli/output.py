"""The output of the commands: text for people, JSON for programs, and progress."""

from __future__ import annotations

import contextlib
import inspect
import os
import re
import shutil
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec
from rich.console import Console
from rich.markup import escape
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from polyarch.cli.remembered import remembered
from polyarch.core import Architecture, Job, System
from polyarch.core.messages import schema_of
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import Interrupted, naming_the_schedule
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import parts, save, shown, write_report
from polyarch.experiment.results.console import SafeConsole
from polyarch.experiment.settings.paths import check_distinct, check_file, check_report
from polyarch.runtimes.hints import TICKS, say


def console() -> Console:
    """Standard output: as wide as the terminal, or ``COLUMNS``; 100 characters in a file or a pipe."""
    return _Console(highlight=False, emoji=False, width=shutil.get_terminal_size((100, 24)).columns)


class _Console(SafeConsole):
    """A console that raises an error when its reader is gone; rich's own exits with code 1."""

    def on_broken_pipe(self) -> None:
        raise BrokenPipeError


def print_json(document: Any) -> None:
    """Indented JSON on standard output."""
    sys.stdout.write(msgspec.json.format(msgspec.json.encode(document), indent=2).decode() + "\n")


def answer(
    ask: Callable[..., Any],
    *given: Any,
    options: Mapping[str, Any] = {},
    parameters: Mapping[str, Any] = {},
    json: str | None = None,
    report: str | None = None,
    full: bool = False,
    saved_as: outputs.Output = outputs.RECORD,
) -> int:
    """Call a function of the Python API, print and save its record, and return the exit code."""
    check_distinct(given, {**options, **parameters, "json": json, "report": report})
    check_file("--json", json, saved_as)
    check_report(report)
    known = inspect.signature(ask).parameters
    for name in parameters:
        if name.replace("-", "_") in known:  # a keyword argument in Python, but not an option
            from polyarch.experiment.settings.resolve import unknown_option

            raise BadUse(unknown_option(name, []))
    quiet = json == "-"
    out = console()
    first: list[Any] = []
    announced: set[str] = set()

    def early(found: Any) -> None:
        """Print the first results, which are not repeated later.  A short answer begins with its findings."""
        if not full:
            return
        tell("", 0.0, None)
        for part in parts(shown(found), out.width, full):
            out.print(part, crop=False)
        out.print()
        first.append(found)

    def confirmed(finding: Any) -> None:
        """Name a finding at once.  The answer explains it."""
        subject = shown(finding.request or finding.part)
        line = f"found {finding.move or finding.kind}: {shown(finding.title)} ({subject})"
        if line not in announced:
            announced.add(line)
            tell("", 0.0, None)
            say(line)
            tell("looking for more", 0.0, None)

    with progress(quiet=quiet, spins="workers" not in known) as tell:
        told: dict[str, Any] = {"progress": tell} if "progress" in known else {}
        if "early" in known and not quiet:
            told["early"] = early
        if "confirmed" in known and not quiet:
            told["confirmed"] = confirmed
        try:
            record = ask(*given, **options, **told, **parameters)
        except Interrupted as interrupt:
            record = interrupt.record
    with naming_the_schedule(record):  # telling it performs it again, which takes time
        page = write_report(record, Path(report)) if report is not None else None
        try:
            if not quiet:
                if page is not None:
                    out.print(f"report: {page}\n", soft_wrap=True)
                rest = msgspec.structs.replace(record, requests=()) if first else record
                for part in parts(shown(rest), out.width, full):
                    out.print(part, crop=False)
        finally:  # the reader of the text may have exited, as head does
            if json:
                save(record, json)
    if hasattr(record, "violation") and (record.violation is None or record.interrupted):
        why = "no schedule failed" if record.violation is None else "the search was interrupted"
        unrecorded = options.get("record") if record.interrupted else None  # otherwise the API has said so
        for option, file in ("--record", unrecorded), ("--report", None if page else report):
            if file is not None:
                say(f"{option}: {why}, so {file} was not written")
    return int(getattr(record, "exit_code", 0))


# -- the catalogue --------------------------------------------------------------------------------------


def print_names() -> None:
    """Print the names of the jobs and of their architectures, which fit two screens."""
    out, listed = console(), remembered("list", _listed)
    jobs = _list(max(map(len, listed["matrix"])) + 1)
    for name, row in listed["matrix"].items():
        jobs.add_row(name, ", ".join(kind for kind, reason in row.items() if not reason) or "none")
    out.print("[bold]Jobs and their architectures[/]\n", jobs, sep="\n")
    out.print(
        f"\nFurther topics for polyarch answer: {', '.join(sorted({*catalogue.TOPIC_WORDS.values()}))}."
    )
    out.print(
        f"\n{len(listed['matrix'])} jobs, {sum(map(len, listed['families'].values()))} architectures. "
        "polyarch list --full describes them all, show NAME explains one, run NAME tries it, and compare JOB "
        "tells which does a job best.",
        style="bold",
    )


def print_catalogue(asked: Mapping[str, str]) -> None:
    """Print each job with the architectures that offer it, and their summaries; ``asked``: other questions,
    by name."""
    out = console()
    listed = remembered("list", _listed)
    matrix, families = listed["matrix"], listed["families"]
    out.print("[bold]Jobs and their architectures[/]\n")
    jobs = _list()
    for name, job in listed["jobs"].items():
        offer = ", ".join(kind for kind, reason in matrix[name].items() if not reason)
        jobs.add_row(name, f"{escape(job)}\n[dim]{offer or 'none'}[/]")
    out.print(jobs)
    for family, summaries in families.items():
        _print_rows(out, family[:1].upper() + family[1:], summaries)
    _print_rows(out, "Questions about machines (see polyarch answer)", asked)
    reasons = [
        f"{kind} does not do {job}: {reason}"
        for job, row in matrix.items()
        for kind, reason in row.items()
        if reason and not reason.startswith(catalogue.NOT_ITS_JOB)
    ]
    out.print("\n" + "\n".join(reasons), style="dim")
    out.print(
        f"\n{len(matrix)} jobs, {sum(map(len, families.values()))} architectures. polyarch show NAME "
        "explains one, run NAME tries it, and compare JOB tells which does a job best.",
        style="bold",
        highlight=False,
    )


def _listed() -> dict[str, Any]:
    kinds = catalogue.architectures()
    return {
        "jobs": {name: summary(job) for name, job in catalogue.jobs().items()},
        "families": {
            family: {name: summary(kinds[name]) for name in names}
            for family, names in catalogue.families().items()
        },
        "matrix": catalogue.matrix(),
    }


def _laws() -> dict[str, list[str]]:
    """The architectures that each law is about."""
    from polyarch.evidence.laws.engine import laws

    return {id: law.architecture.split("/") for id, law in laws().items()}


def _metrics() -> list[str]:
    """The figures that architectures measure themselves."""
    return [name for kind in catalogue.architectures().values() for name in kind.metrics]


def _list(width: int = 21) -> Table:
    """A table of names and descriptions."""
    table = Table.grid(padding=(0, 2, 0, 0))
    table.add_column(width=width, style="cyan", no_wrap=True)
    table.add_column()
    return table


def catalogue_document() -> dict[str, Any]:
    """The catalogue for programs."""
    return {
        "jobs": {name: _job_document(kind) for name, kind in catalogue.jobs().items()},
        "architectures": {
            name: {
                "summary": summary(kind),
                "family": catalogue.family(kind),
                "source": kind.source,
                "jobs": [j.name for j in catalogue.offered(kind)],
                "claims": list(kind.claims),
                "parameters": _parameters(kind),
            }
            for name, kind in catalogue.architectures().items()
        },
        "matrix": {
            job: {a: {"offered": not reason, "reason": reason or None} for a, reason in row.items()}
            for job, row in catalogue.matrix().items()
        },
    }


def _job_document(kind: type[Job]) -> dict[str, Any]:
    return {
        "summary": summary(kind),
        "operations": {n: m.signature() for n, m in schema_of(kind.port).methods.items()},
        "runtime": kind.runtime,
        "measures": _measures(kind),
        "parameters": _parameters(kind),
    }


def show_document(kind: type[Architecture]) -> dict[str, Any]:
    """The description of an architecture for programs."""
    system = System()
    kind().build(system)
    roles = {
        role.name: {
            "count": role.count,
            "nodes": [type(n).__name__ for n in role.nodes],
            "component": type(role.component).__name__ if role.component else None,
        }
        for role in system.roles.values()
    }
    return {
        "architecture": kind.name,
        "summary": summary(kind),
        "description": (inspect.getdoc(kind) or "") if kind.__doc__ else "",
        "question": question(kind),
        "family": catalogue.family(kind),
        "source": kind.source,
        "jobs": [j.name for j in catalogue.offered(kind)],
        "laws": [id for id, about in remembered("laws", _laws).items() if kind.name in about],
        "roles": roles,
        "parameters": _parameters(kind),
        "claims": list(kind.claims),
        "metrics": dict(kind.metrics),
        "measures": {j.name: _measures(j, kind) for j in catalogue.offered(kind) if j.measures},
    }


def print_architecture(kind: type[Architecture]) -> None:
    """Print the description of an architecture."""
    from polyarch.report.wiring import tree

    document, out = show_document(kind), console()
    text = _unwrapped(document["description"])
    out.print(f"[bold cyan]{kind.name}[/]: {escape(text)}\n")
    out.print(Text("\n".join(tree(kind().system())), no_wrap=True, overflow="ellipsis"))
    if document["question"]:
        out.print(f"\n{escape(document['question'])}")
    metrics = dict(kind.metrics)
    for own in document["measures"].values():
        metrics = {**own, **metrics}
    facts = {"source": kind.source, "jobs": ", ".join(document["jobs"]), "laws": ", ".join(document["laws"])}
    for title, rows in (
        ("About", {name: fact for name, fact in facts.items() if fact}),
        ("Parameters", _parameter_lines(kind)),
        ("Metrics", metrics),
    ):
        _print_rows(out, title, rows)
    for job in catalogue.offered(kind)[:1]:
        _print_operations(out, job)
    if kind.claims:
        out.print("\n[bold]Promises[/]", *map(escape, kind.claims), sep="\n")


def show_job(kind: type[Job], *, as_json: bool) -> int:
    """Print the description of a job."""
    offering = [name for name, one in catalogue.architectures().items() if not catalogue.gap(one, kind)]
    if as_json:
        print_json({"job": kind.name, **_job_document(kind), "architectures": offering})
        return 0
    out = console()
    out.print(f"[bold cyan]{kind.name}[/]: {escape(_unwrapped(inspect.getdoc(kind) or ''))}")
    _print_operations(out, kind)
    _print_rows(out, "Parameters", _parameter_lines(kind))
    _print_rows(out, "Metrics", _measures(kind))
    out.print("\n[bold]Architectures[/]", ", ".join(offering), sep="\n")
    return 0


def _print_operations(out: Console, job: type[Job]) -> None:
    out.print(f"\n[bold]Operations of the job {job.name}[/]")
    for method in schema_of(job.port).methods.values():
        out.print(Text(method.signature(), "cyan"))
        if method.doc:
            out.print(Padding.indent(Text(_unwrapped(method.doc)), 4))


def _unwrapped(docstring: str) -> str:
    """Each paragraph on one line."""
    return re.sub(r"(?<!\n)\n(?!\n)", " ", docstring).replace("``", "")


def _print_rows(out: Console, title: str, rows: Mapping[str, str]) -> None:
    if not rows:
        return
    out.print(f"\n[bold]{title}[/]")
    table = _list(max(map(len, rows)))
    for name, text in rows.items():
        table.add_row(escape(name), escape(text))
    out.print(table)


def parameters_help(kinds: Iterable[type[Architecture] | type[Job]]) -> None:
    """The options that architectures and jobs add to a command."""
    out = console()
    for kind in kinds:
        _print_rows(out, f"Parameters of {kind.name}", _parameter_lines(kind))


def summary(kind: type) -> str:
    """The first paragraph of its docstring."""
    return " ".join((inspect.getdoc(kind) or "").partition("\n\n")[0].split()) if kind.__doc__ else ""


def question(kind: type[Architecture]) -> str:
    """The discussion of the question in an architecture's file ("What is the problem with this?"): the first
    paragraph of the module docstring that begins with one.  Empty if there is none."""
    module = inspect.getmodule(kind)
    for paragraph in (inspect.getdoc(module) or "").split("\n\n"):
        text = re.sub(r"\*\*|``", "", " ".join(paragraph.split()))
        if re.match(r"[A-Z][^.:;]*\?", text):
            return text
    return ""


def _measures(job: type[Job], kind: type[Architecture] | None = None) -> dict[str, str]:
    """The descriptions of a job's own figures, by metric; for an architecture only those that it has, because
    some figures are measured by the architectures themselves."""
    lacking = {*remembered("metrics", _metrics)} - set(kind.metrics) if kind is not None else set()
    return {m.name: m.words.format("…") for m in job.measures if m.name not in lacking}


def _parameters(kind: type[Architecture] | type[Job]) -> dict[str, Any]:
    return {
        p.option: {"default": p.default, "takes": p.wanted, "doc": p.doc} for p in kind.parameters.values()
    }


def _parameter_lines(kind: type[Architecture] | type[Job]) -> dict[str, str]:
    return {f"--{p.option}": f"{p.doc}  [{p.wanted}; default: {p.default}]" for p in kind.parameters.values()}


# -- progress --------------------------------------------------------------------------------------


@contextlib.contextmanager
def progress(*, quiet: bool, spins: bool = True) -> Iterator[Callable[[str, float, float | None], None]]:
    """Show a line on a terminal with the current phase and its progress; a phase without a name removes it.
    ``spins``: also animate it between updates, until the first fork.
    Without a terminal, a plain line is printed now and then."""
    err = Console(stderr=True)
    if quiet:
        yield lambda phase, done, total: None
        return
    if not err.is_terminal:
        with _plain_progress() as tell:
            yield tell
        return
    from polyarch.cli.progress_line import progress_line

    with progress_line(err, spins=spins) as tell:
        yield tell


@contextlib.contextmanager
def _plain_progress() -> Iterator[Callable[[str, float, float | None], None]]:
    given = os.environ.get("POLYARCH_PROGRESS") or "10"
    if not re.fullmatch(r"[0-9]+(\.[0-9]+)?", given):
        raise BadUse(f"POLYARCH_PROGRESS takes the seconds between lines of progress, or 0, not {given!r}")
    every = float(given)
    began = said = time.monotonic()
    latest = ""

    def tell(phase: str, done: float, total: float | None) -> None:
        nonlocal latest
        latest = f"{phase} ({done:,.0f} of {total:,})" if phase and isinstance(total, int) else phase

    def tick() -> None:
        nonlocal said
        if latest and 0 < every <= time.monotonic() - said:
            said = time.monotonic()
            with contextlib.suppress(OSError, RuntimeError):  # no reader, or this signal interrupted a write
                say(f"after {said - began:.0f} s: {latest}")

    TICKS.append(tick)
    try:
        yield tell
    finally:
        TICKS[:] = [other for other in TICKS if other is not tick]
