"""A notebook: a real Jupyter kernel, in which cells define a store, run it live, and look at the result."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("ipykernel")
pytestmark = pytest.mark.local

STORE = Path(__file__).with_name("own_store.py").read_text()


class Notebook:
    """Runs cells: the text that they print, and the data of their result by media type."""

    def __init__(self, client: Any) -> None:
        self._client = client

    def __call__(self, cell: str) -> tuple[str, dict[str, str]]:
        text, data = [], {}

        def hear(message: dict[str, Any]) -> None:
            content = message["content"]
            text.append(content.get("text", ""))
            text.extend(content.get("traceback", []))
            if message["msg_type"] == "execute_result":
                data.update(content["data"])

        self._client.execute_interactive(cell, timeout=120, output_hook=hear)
        return "".join(text), data


@pytest.fixture(scope="module")
def notebook() -> Iterator[Notebook]:
    from jupyter_client.manager import KernelManager

    manager = KernelManager()
    manager.kernel_spec.argv = [sys.executable, "-m", "ipykernel_launcher", "-f", "{connection_file}"]
    manager.start_kernel()
    client = manager.client()
    client.start_channels()
    client.wait_for_ready(timeout=120)
    yield Notebook(client)
    client.stop_channels()
    manager.shutdown_kernel(now=True)


def define_the_store(notebook):
    head, store, arrangement = (
        STORE.partition("class Store")[0],
        *STORE.partition("class Store")[2].split("class My"),
    )
    for cell in (head, f"class Store{store}", f"class My{arrangement}"):
        assert notebook(cell) == ("", {})


@pytest.mark.slow
def test_what_cells_define_runs_live_by_itself_and_awaited(notebook: Notebook) -> None:
    define_the_store(notebook)
    text, _ = notebook("r = pa.run(MyStore(), on='local', duration=0.2); print(r.operations.ok, r.exit_code)")
    assert text == "20 0\n"
    text, _ = notebook("r = await pa.arun(MyStore, duration=0.2); print(r.operations.ok, r.exit_code)")
    assert text == "20 0\n"
    _, data = notebook("r")
    assert "<svg" in data["text/html"]
    assert data["text/plain"].startswith("MyStore: kv on sim")


def test_a_schedule_that_fails_is_replayed_where_its_architecture_is_defined(
    notebook: Notebook, tmp_path: Path
) -> None:
    define_the_store(notebook)
    cell = "class Forgetful(Store):\n    async def put(self, key: str, value: str | int) -> None: ..."
    assert notebook(cell.replace("    async", "    @pa.rpc\n    async")) == ("", {})
    assert notebook("Store = Forgetful") == ("", {})
    text, _ = notebook(f"c = pa.check(MyStore, seeds=20, folder={str(tmp_path)!r}, workers=1); print(c)")
    replay = text.partition("To see it again: ")[2].partition("\n")[0]
    assert replay.startswith("pa.replay(")
    assert notebook(f"print({replay}.exact)") == ("True\n", {})


@pytest.mark.slow
def test_what_is_wrong_is_one_line_there_too(notebook: Notebook) -> None:
    text, _ = notebook("import polyarch as pa; pa.run('rafft')")
    assert text == "ValueError: no such architecture: 'rafft'; did you mean 'raft'?"
