"""A program of the user's own runs what it defines, on both runtimes, however it was started itself."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

import polyarch as pa

STORE = Path(__file__).with_name("own_store.py").read_text()
RUN = """
import asyncio

async def main():
    print("begins")
    for on in ("sim", "local"):
        record = pa.run(MyStore(), on=on, duration=0.2)
        print(on, record.architecture, record.operations.ok, record.exit_code)

asyncio.run(main())
"""


@pytest.mark.slow
@pytest.mark.local
@pytest.mark.parametrize("way", ["a script without a guard", "a pipe"])
def test_what_a_program_defines_runs_live_too_and_the_program_runs_once(tmp_path: Path, way: str) -> None:
    script = tmp_path / "mine.py"
    script.write_text(STORE + RUN)
    piped = way == "a pipe"
    done = subprocess.run(
        [sys.executable, "-" if piped else script],
        input=script.read_text() if piped else None, capture_output=True, text=True,
    )  # fmt: skip
    assert done.stdout.splitlines() == ["begins", "sim MyStore 20 0", "local MyStore 20 0"], done.stderr


SHOW = """
copies = "a result"
if __name__ == "__main__":
    Store.patience = 2
    from polyarch.runtimes.local.definitions import definitions
    print(definitions(["MyStore"]))
"""


@pytest.mark.parametrize("way", ["-c", "<"])
def test_only_what_is_needed_is_sent_in_its_own_lines(tmp_path: Path, way: str) -> None:
    script = tmp_path / "mine.py"
    script.write_text(STORE + SHOW)
    with script.open() as file:
        command = [sys.executable, *(["-c", script.read_text()] if way == "-c" else ["-"])]
        done = subprocess.run(command, stdin=file, capture_output=True, text=True, check=True)
    sent, whole = done.stdout.splitlines(), (STORE + SHOW).splitlines()
    last = whole.index("    Store.patience = 2")
    as_it_is = STORE.replace('{"key-0": len("one")}', "{'key-0': 3}").splitlines()[4:]
    assert sent[0] == "from __future__ import annotations"
    assert sent[4 : len(as_it_is) + 4] == as_it_is
    assert sent[len(as_it_is) + 4 : last] == [""] * (last - len(as_it_is) - 4)
    assert sent[last:] == ["Store.patience = 2", ""]


def test_a_script_is_loaded_by_others_only_until_it_asks_for_a_run(tmp_path: Path) -> None:
    script = tmp_path / "mine_again.py"
    script.write_text(STORE + "\npa.run(MyStore())\nraise AssertionError\n")
    assert pa.run(script, duration=0.2).architecture == "mine_again"


@pytest.mark.local
def test_a_run_that_is_no_longer_awaited_ends_and_leaves_nothing() -> None:
    heard: list[str] = []
    before = psutil.Process().children(recursive=True)  # what other tests share

    async def main() -> None:
        loading = asyncio.Event()

        def tell(phase: str, done: float, total: float | None) -> None:
            heard.append(phase)
            if phase.endswith("load"):
                loading.set()

        run = asyncio.create_task(pa.arun("single_server", on="local", duration=60, progress=tell))
        await loading.wait()
        assert len(psutil.Process().children(recursive=True)) > len(before)
        run.cancel()
        with pytest.raises(asyncio.CancelledError):
            await run

    asyncio.run(main())
    assert set(psutil.Process().children(recursive=True)) <= set(before)


def test_an_event_loop_runs_on_while_it_awaits() -> None:
    async def main() -> tuple[str | None, ...]:
        one, other = await asyncio.gather(*(pa.arun("raft", duration=0.2, seed=seed) for seed in (1, 2)))
        with pytest.raises(ValueError, match="clients takes an integer of at least 1, not 0"):
            await pa.arun("raft", clients=0)
        return one.trace_hash, other.trace_hash

    assert asyncio.run(main()) == tuple(pa.run("raft", duration=0.2, seed=seed).trace_hash for seed in (1, 2))
