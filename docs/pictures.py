"""Takes the pictures in this folder again, from new runs: ``make pictures``."""

from __future__ import annotations

import base64
import contextlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from playwright.sync_api import sync_playwright

import polyarch as pa
from polyarch.checking.loop import examples
from polyarch.experiment.recording.format import Recording, load_recording
from polyarch.report.checking import checks
from polyarch.report.view.page import write_recording

DOCS = Path(__file__).absolute().parent
GONE = DOCS.parent / "tests/catalogue/architectures" / "schedules" / "primary_backup-sync_before_answer.json"
RUNS: dict[str, dict[str, Any]] = {
    "leader-dies": {
        "architecture": "raft",
        "job": "kv",
        "rate": 40.0,
        "duration": 6.0,
        "faults": "crash:leader@2-4",
    },
    "database-dies": {
        "architecture": "three_tier",
        "job": "shop",
        "rate": 40.0,
        "duration": 6.0,
        "faults": "crash:data@2-4",
    },
    "flooding": {"architecture": "flooding", "job": "lookup", "nodes": 1000, "rate": 5.0, "duration": 2.0},
}


def main() -> None:
    """Open each page in Chromium, and take its picture."""
    with sync_playwright() as api, tempfile.TemporaryDirectory() as folder:
        browser = api.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-sandbox"])
        page = browser.new_page(viewport={"width": 1180, "height": 900})
        for name, asked in RUNS.items():
            file = Path(folder, f"{name}.json")
            pa.run(**asked, on="sim", seed=1, record=file)
            recorded(page, load_recording(file), name)
        recorded(
            page,
            checks.recording(str(GONE.relative_to(DOCS.parent)), examples.load(GONE), {}),
            "write-is-gone",
        )
        mending(browser, Path(folder))
        live(page)
        report = pa.choose(Path("examples/tickets.yaml")).report(Path(folder, "choice"))
        page.goto(report.as_uri())
        page.screenshot(
            path=DOCS / "images/view-choice.png", clip={"x": 0, "y": 0, "width": 1180, "height": 860}
        )
        finding(page, Path(folder))
        browser.close()


def finding(page: Any, folder: Path) -> None:
    """The race of the example ``checkout``."""
    shutil.copytree(DOCS.parent / "examples/checkout", folder / "checkout")
    with contextlib.chdir(folder):  # the page has the path of the saved finding
        report = pa.break_("checkout", on="local").report(folder / "findings")
    page.goto(report.as_uri())
    page.locator("details.finding", has_text="A double click").screenshot(path=DOCS / "images/finding.png")


def recorded(page: Any, recording: Recording, name: str) -> None:
    """The page of a recording."""
    with tempfile.TemporaryDirectory() as folder:
        page.goto(write_recording(recording, Path(folder, "page.html")).as_uri())
        page.wait_for_function("document.querySelector('.clock')?.textContent")
        take(page, name)


def mending(browser: Any, folder: Path) -> None:
    """A ring just after one of its peers has died, beside the same ring when it has mended."""
    file = folder / "chord.json"
    pa.run("chord", "lookup", bits=10, seed=1, duration=3.0, rate=10.0, faults="crash:peer-3@1", record=file)
    recording = load_recording(file)
    repair = next(change for change in recording.runs[0].pictures.changes if "instead of" in change.says)
    page = browser.new_page(viewport={"width": 440, "height": 900})
    address = write_recording(recording, folder / "chord.html").as_uri()
    figures = ""
    for at, caption in (1_001_000, "peer-3 is killed."), (2_500_000, f"{repair.says.partition(',')[0]}."):
        page.goto("about:blank")
        page.goto(f"{address}#from={at - 1000}&to={at + 1000}&at={at}")
        page.wait_for_function("document.querySelector('.clock')?.textContent")
        image = base64.b64encode(page.locator("canvas.system").screenshot()).decode()
        figures += f'<td><img src="data:image/png;base64,{image}"><br>{caption}'
    page.set_viewport_size({"width": 900, "height": 500})
    page.goto("about:blank")
    page.set_content(f'<table cellpadding=10 style="font: 14px system-ui; text-align: center"><tr>{figures}')
    page.locator("table").screenshot(path=DOCS / "images/view-mending.png")
    page.close()


def live(page: Any) -> None:
    """The page of a run that goes on, some time after the leader was killed on it."""
    command = [sys.executable, "-m", "polyarch", "run", "raft", "kv", "--view"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as run:
        assert run.stderr is not None
        address = re.search(r"http://\S+", run.stderr.readline())
        assert address is not None
        page.goto(address[0])
        page.get_by_text("operations succeeded").wait_for()
        page.wait_for_timeout(2000)
        page.get_by_role("button", name="Pause").click()
        page.get_by_role("button", name="Resume").wait_for()
        x, y = page.evaluate("polyarch.now.system.centre(polyarch.now.model.leader(polyarch.now.view.at))")
        page.locator("canvas.system").click(position={"x": x, "y": y})
        page.get_by_role("button", name="Kill").click()
        page.get_by_role("button", name="Resume").click()
        page.get_by_text("operations succeed again").wait_for()
        page.wait_for_timeout(1500)
        page.locator(".speed").select_option("0.01")
        page.wait_for_timeout(2500)
        take(page, "live")
        run.send_signal(signal.SIGINT)


def take(page: Any, name: str) -> None:
    """A picture of all that is on the page."""
    page.screenshot(path=DOCS / f"images/view-{name}.png", full_page=True)


if __name__ == "__main__":
    main()
