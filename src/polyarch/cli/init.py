"""``polyarch init``: a first ``polyarch.yaml`` for one's own system."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

from cyclopts import Parameter as Option
from rich.text import Text

from polyarch.cli import options
from polyarch.cli.output import console, progress
from polyarch.core.printable import printable
from polyarch.core.redaction import redacted
from polyarch.core.suggestions import shell_line
from polyarch.experiment.errors import BadUse

if TYPE_CHECKING:
    from polyarch.api.drafting import Drafted


def init_(
    system: Annotated[Path, Option(help="A Compose file, a Procfile, or the folder that has one.")] = Path(),
    /,
    *,
    output: Annotated[
        Path | None, Option(alias="-o", help="The file to write.  [default: polyarch.yaml beside it]")
    ] = None,
    browse: Annotated[
        bool, Option(help="Print an address, and record what you do there.", negative=())
    ] = False,
    tests: Annotated[
        str | None,
        Option(help="Record a command that sends requests to $POLYARCH_URL, such as 'pytest e2e'."),
    ] = None,
    ask: Annotated[Path | None, Option(help="Take the recording from this HAR file.")] = None,
    on: Annotated[
        Literal["local", "docker"] | None,
        Option(help="Where the private copy runs.  [default: in its containers, if it can]"),
    ] = None,
    front: Annotated[str | None, Option(help="The service that users talk to.")] = None,
    allow: options.Allow = None,
    resend: options.Resend = False,
) -> int:
    """Write a polyarch.yaml from one use of your own system.

    It starts a private copy and explores it, or with --browse or --tests watches you use it.  That becomes
    the journey, for polyarch break.  Steps that can be repeated also become visits, which are the load for
    outages and for polyarch scale.  The journey is replayed on a fresh copy, and no file is replaced.
    """
    ways = browse + (tests is not None) + (ask is not None)
    if ways > 1:
        raise BadUse("give only one of --browse, --tests and --ask")
    if tests is not None and not tests.strip():
        raise BadUse("--tests takes a command, such as 'pytest e2e'")
    from polyarch.api.drafting import draft_from_use
    from polyarch.api.showing import until_enter

    given = {"front": front, "allow": allow, "resend": resend}
    parameters = {name: value for name, value in given.items() if value}
    with progress(quiet=False) as tell:
        shown = tests or ask or (until_enter if browse else None)
        drafted = draft_from_use(system, output, shown, on=on, parameters=parameters, progress=tell)
    out = console()
    for line in _told(drafted, {"on": on, "allow": allow, "resend": resend or None}):
        out.print(Text(printable(redacted(line))), soft_wrap=line.startswith("  polyarch "))
    return 0 if drafted.writes or (not ways and drafted.is_written) else 3


def _told(drafted: Drafted, options: dict[str, object]) -> Iterator[str]:
    if drafted.replayed:
        yield "The journey was replayed on a fresh copy."
        yield ""
        for at, step in enumerate(drafted.replayed.steps):
            failure = drafted.replayed.failed.get(at)
            yield f"  FAILED   {step}: it {failure}" if failure else f"  worked   {step}"
        yield ""
    if drafted.visits:
        yield f"A load can repeat these visits: {', '.join(drafted.visits)}."
    yield from (f"{note.rstrip('. ')}." for note in drafted.notes)
    yield from drafted.remedies
    if not drafted.is_written:
        yield "No request works, so no file was written."
        return
    used = drafted.settings
    move = "" if drafted.file.absolute() == used.absolute() else f" Move it to {used}."
    yield f"{drafted.file} was written.{move} Then run:" if move else f"{drafted.file} was written. Now run:"
    yield "  " + shell_line("break", drafted.system, options=options)
