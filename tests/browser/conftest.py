"""Pages of recordings in Chromium: ``make browser-test`` installs what this needs."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import polyarch as pa
from polyarch.checking.loop import examples
from polyarch.experiment.recording.format import Messages, Operations, Part, Recording, Run, load_recording
from polyarch.report.view.page import write_recording

SCHEDULES = Path(__file__).parent.parent / "catalogue/architectures" / "schedules"
ARGUMENTS = [
    "--disable-gpu", "--no-first-run", "--disable-background-networking", "--disable-component-update",
    "--disable-sync", "--no-sandbox", "--disable-dev-shm-usage",
]  # fmt: skip


@pytest.fixture(scope="session")
def browser() -> Iterator[Any]:
    api = pytest.importorskip("playwright.sync_api", reason="make browser-test installs it")
    program = shutil.which("chromium") or shutil.which("google-chrome")
    if program is None:
        pytest.fail("no Chromium on the path: apt-get install chromium")
    with api.sync_playwright() as playwright:
        opened = playwright.chromium.launch(executable_path=program, args=ARGUMENTS)
        yield opened
        opened.close()


@pytest.fixture
def show(browser: Any) -> Iterator[Callable[..., Any]]:
    """Opens a page, and fails if its script does."""
    contexts, errors = [], list[str]()

    def opened(file: Path, width: int = 1400, link: str = "", **options: Any) -> Any:
        context = browser.new_context(viewport={"width": width, "height": 900}, **options)
        contexts.append(context)
        page = context.new_page()
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.goto(f"{file.as_uri()}{link}")
        if options.get("java_script_enabled", True):
            page.wait_for_selector("html.live")
            page.wait_for_function("document.querySelector('article:not([hidden]) .clock')?.textContent")
        return page

    yield opened
    for context in contexts:
        context.close()
    assert errors == []


@pytest.fixture(scope="session")
def pages(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """Pages by name: a leader's death, a database's, a broken promise, and more than anybody can read."""
    folder = tmp_path_factory.mktemp("pages")
    raft, shop = folder / "raft.json", folder / "shop.json"
    pa.run("raft", "kv", seed=1, duration=3.0, rate=40.0, faults="crash:leader@1-2", record=raft)
    pa.run(
        "three_tier", "shop", on="sim", seed=1, duration=3.0, rate=40.0, faults="crash:data@1-2", record=shop
    )
    example = examples.load(SCHEDULES / "primary_backup-sync_before_answer.json")
    recordings = {
        "raft": load_recording(raft),
        "shop": load_recording(shop),
        "broken": Recording((examples.recorded(example, examples.remake(example)),)),
        "large": Recording((large(),)),
    }
    return {name: write_recording(made, folder / f"{name}.html") for name, made in recordings.items()}


def large(peers: int = 1000, messages: int = 100_000) -> Run:
    """Operations that go from peer to peer: 100 messages each."""
    count = messages // 100
    own = range(messages)
    return Run(
        architecture="relay", job="lookup", runtime="sim", seed=0, command="polyarch run relay lookup",
        parameters={}, duration=count * 1000, rate=1000.0, clients=None,
        parts=(Part("client", "client"), *(Part(f"peer-{i}", "peer") for i in range(peers))),
        names=("find",), texts=("'key'",),
        messages=Messages(
            sent=[i // 100 * 1000 + i % 100 * 9 for i in own], took=[9] * messages,
            source=[0 if i % 100 == 0 else 1 + (i * 7919 - 7919) % peers for i in own],
            target=[1 + i * 7919 % peers for i in own], kind=[3] * messages, name=[0] * messages,
            cause=[-1 if i % 100 == 0 else i - 1 for i in own], call=[-1] * messages,
            operation=[i // 100 for i in own], text=[0] * messages,
        ),
        operations=Operations(
            begin=[i * 1000 for i in range(count)], end=[i * 1000 + 900 + i % 7 for i in range(count)],
            name=[0] * count, outcome=[0] * count, client=[*range(count)], asked=[0] * count, got=[0] * count,
        ),
    )  # fmt: skip
