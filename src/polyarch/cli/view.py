"""``polyarch view``: opens a recording, or exports it for other tools."""

from __future__ import annotations

import atexit
import shutil
import sys
import tempfile
import webbrowser
from pathlib import Path
from typing import Annotated, Literal

import msgspec
from cyclopts import Parameter as Option

from polyarch.core.redaction import without_secrets
from polyarch.experiment.recording.format import load_recording
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.experiment.settings.paths import check_distinct, check_file, check_readable
from polyarch.report.view.page import write_recording
from polyarch.report.view.spans import otel, perfetto

_EXPORTS = {"perfetto": (perfetto, outputs.PERFETTO), "otel": (otel, outputs.OTEL)}


def view_(
    file: Annotated[Path, Option(help="A recording written by --record.")],
    /,
    *,
    output: Annotated[
        Path | None, Option(help="The output file.  [default: beside the recording]", show_default=False)
    ] = None,
    export: Annotated[
        Literal["perfetto", "otel"] | None,
        Option(help="Write a trace for ui.perfetto.dev, or OpenTelemetry spans (OTLP JSON), not a page."),
    ] = None,
    browser: Annotated[bool, Option(help="Open the page in a browser, if there is one.")] = True,
) -> int:
    """Examine a recorded run: the system at every moment, every operation, every message.

    Writes a self-contained HTML file, which can be kept or sent, and opens it.
    """
    check_readable(file)
    check_distinct([file], {"output": output})
    recording = load_recording(file)
    stem = file.name.removesuffix(".gz").removesuffix(".json")
    if export is None:
        page = output or file.with_name(f"{stem}.html")
        check_file("--output", page, outputs.PAGE)
        show_page(write_recording(recording, page), browser=browser)
        return 0
    convert, format = _EXPORTS[export]
    targets = []
    for number, run in enumerate(recording.runs):
        called = run.architecture.replace("/", "-")
        name = f"{stem}-{called}" if len(recording.runs) > 1 else stem
        targets.append(output if output and not number else file.with_name(f"{name}.{export}.json"))
        check_file("--output", targets[-1], format)
    for target, run in zip(targets, without_secrets(recording.runs), strict=True):
        write_file(target, msgspec.json.encode(convert(run)), format)
        print(target)
    return 0


def show_page(page: Path, *, browser: bool = True) -> None:
    """Print where a page is, and open it if there is a browser."""
    print(page)
    if browser and sys.stdout.isatty() and _has_browser():
        webbrowser.open(page.absolute().as_uri())


def show_address(
    address: str, purpose: str = "Watch the run and inject faults", *, browser: bool = True
) -> None:
    """Print the address at which a run can be watched, and open the page if there is a browser.

    The address is secret, and other users can see the arguments of programs.  Therefore the browser gets a
    file that only its owner can read, and that redirects to the address."""
    print(f"{purpose} at {address} (Ctrl-C ends it)", file=sys.stderr, flush=True)
    if browser and sys.stdout.isatty() and _has_browser():
        number, name = tempfile.mkstemp(prefix="polyarch-view-", suffix=".html")
        with open(number, "w") as file:
            file.write(f'<!doctype html><meta http-equiv="refresh" content="0;url={address}">')
        atexit.register(Path(name).unlink, missing_ok=True)
        webbrowser.open(Path(name).as_uri())


def _has_browser() -> bool:
    """Whether there is a graphical browser: a text browser would occupy the terminal and show little."""
    try:
        found = webbrowser.get()
    except webbrowser.Error:
        return False
    return not isinstance(found, webbrowser.GenericBrowser) or shutil.which("xdg-open") is not None
