"""The viewer's frames per second with many peers, and how soon its page answers Ctrl-C.

    python benchmarks/viewer.py [--peers 1000] [--seconds 5] [ARCHITECTURE ...]

It needs Chromium and the packages of ``make browser-test``.  Chromium draws without a graphics card here.
"""

from __future__ import annotations

import argparse
import re
import shutil
import signal
import subprocess
import sys
import time
from typing import Any

from playwright.sync_api import sync_playwright

JOBS = {"chord": "lookup", "flooding": "lookup", "kademlia": "lookup", "hyparview": "broadcast"}
COUNT_FRAMES = """seconds => new Promise((done) => {
    const begin = performance.now();
    let frames = 0;
    const next = () => {
      const elapsed = (performance.now() - begin) / 1000;
      if (elapsed >= seconds) return done(frames / elapsed);
      frames++;
      requestAnimationFrame(next);
    };
    requestAnimationFrame(next);
})"""


def main() -> None:
    """Print a row for each architecture."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("architectures", nargs="*", default=["chord", "flooding"], help=", ".join(JOBS))
    parser.add_argument("--peers", type=int, default=1000)
    parser.add_argument("--seconds", type=float, default=5.0, help="for each count of frames")
    asked = parser.parse_args()
    print("architecture  frames/s live  frames/s replayed  answer to Ctrl-C (s)  whole recording (s)")
    with sync_playwright() as api:
        browser = api.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-sandbox"])
        for name in asked.architectures:
            page = browser.new_page(viewport={"width": 1400, "height": 900})
            page.set_default_timeout(300_000)
            live, replayed, answer, whole = measure(page, name, asked.peers, asked.seconds)
            print(
                f"{name:<12}  {live:>13.1f}  {replayed:>17.1f}  {answer:>20.2f}  {whole:>19.2f}", flush=True
            )
            page.close()
        browser.close()


def measure(page: Any, name: str, peers: int, seconds: float) -> tuple[float, float, float, float]:
    """Watch a run, end it, and play its recording."""
    options = ["--nodes", str(peers), "--formation", "converged", "--rate", "5", "--view"]
    command = [sys.executable, "-m", "polyarch", "run", name, JOBS[name], *options]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as run:
        try:
            assert run.stderr is not None
            address = re.search(r"http://\S+", run.stderr.readline())
            assert address is not None, "the run did not start"
            page.goto(address[0])
            page.wait_for_function("() => window.polyarch?.now.model.length > 1e6")
            live = page.evaluate(COUNT_FRAMES, seconds)
            interrupted = time.monotonic()
            run.send_signal(signal.SIGINT)
            page.wait_for_function("() => document.querySelector('.status')?.textContent")
            answer = time.monotonic() - interrupted
            page.get_by_text("This is its whole recording").wait_for()
            whole = time.monotonic() - interrupted
            run.communicate(timeout=60)
        finally:
            run.kill()
    page.wait_for_function("() => document.querySelector('.clock').textContent")
    page.keyboard.press("Escape")
    page.get_by_role("button", name="▶ Play").click()
    return live, page.evaluate(COUNT_FRAMES, seconds), answer, whole


if __name__ == "__main__":
    main()
