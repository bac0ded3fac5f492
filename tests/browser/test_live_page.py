"""A run that is watched, and broken, while it goes on."""

from __future__ import annotations

import contextlib
import re
import signal
import subprocess
import sys

import pytest
from test_page import drawn, serious

from polyarch.experiment.recording.format import load_recording

pytestmark = pytest.mark.browser


@contextlib.contextmanager
def watched(browser, *arguments, python=("-m", "polyarch")):
    """The process of a run, and its page."""
    command = [sys.executable, *python, "run", *arguments, "--view"]
    errors = []
    context = browser.new_context(viewport={"width": 1400, "height": 900})
    context.set_default_timeout(90_000)
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as run:
        try:
            page = context.new_page()
            page.on("pageerror", lambda error: errors.append(error.stack))
            page.goto(re.search(r"http://\S+", run.stderr.readline())[0])
            page.locator("h1", has_text="succeeded").wait_for()
            yield run, page
        finally:
            context.close()
            run.send_signal(signal.SIGINT)
            try:
                run.wait(60)
            finally:
                run.kill()
    assert errors == []


def button(page, name):
    return page.get_by_role("button", name=name, exact=True)


def pause(page):
    button(page, "Pause").click()
    button(page, "Resume").wait_for()


def click_node(page, node):
    x, y = page.evaluate("node => polyarch.now.system.centre(node)", node)
    page.locator("canvas.system").click(position={"x": x, "y": y})


def test_the_leader_is_killed_and_its_election_examined_while_the_run_goes_on(browser, tmp_path):
    with watched(browser, "raft", "kv") as (run, page):
        assert serious(page) == []
        page.locator(".per-second", has_text="/s succeed").wait_for()
        assert drawn(page, "throughput") > 1000
        page.set_viewport_size({"width": 400, "height": 900})
        assert page.evaluate("document.documentElement.scrollWidth") <= 400
        page.set_viewport_size({"width": 1400, "height": 900})
        pause(page)  # the machine may be slow: nobody shall be elected between the look and the click
        leader, name = page.evaluate(
            """() => { const { model, view } = polyarch.now, who = model.leader(view.at);
            return [who, model.parts[who].name] }"""
        )
        click_node(page, leader)
        page.locator(".state", has_text="roleleader").wait_for()
        button(page, "Kill").click()
        page.locator(".command", has_text="--fault crash:leader@").wait_for()
        button(page, "Revive").wait_for()
        button(page, "Resume").click()
        page.locator(".happened", has_text=f"{name}, the leader, is killed").wait_for()
        page.locator(".happened", has_text="times out, and asks for votes").wait_for()

        page.locator(".happened button", has_text="becomes leader, because it has the votes of").click()
        button(page, "Back to now").wait_for()
        page.locator(".state", has_text="roleleader").wait_for()
        at, length = page.evaluate("[polyarch.now.view.at, polyarch.now.model.length]")
        page.get_by_label("Step back").click()
        page.locator(".state", has_text="rolecandidate").wait_for()
        page.wait_for_function("length => polyarch.now.model.length > length + 300000", arg=length)
        assert at - 10_000 < page.evaluate("polyarch.now.view.at") < at
        button(page, "Follow the next operation").click()
        page.locator(".hops", has_text="1. clients → server-").wait_for()
        button(page, "Back to now").click()

        with page.expect_download() as download:
            button(page, "Save the recording").click()
        download.value.save_as(tmp_path / "saved.json")
        (saved,) = load_recording(tmp_path / "saved.json").runs
        assert [fault.who for fault in saved.disturbances] == [(leader,)]
        assert any("becomes leader" in change.says for change in saved.pictures.changes)

        page.locator(".peer").select_option(label="clients")
        button(page, "Delay by 0.1 s").click()
        page.locator(".command", has_text="--fault 'delay:0.1:client|server-").wait_for()
        button(page, "Stop delaying").click()
        page.locator(".rate").focus()
        page.keyboard.press("End")
        page.locator(".command", has_text="--fault load:10x@").wait_for()
        # The curve counts all operations, although the page gets only a sample of them.
        page.wait_for_function("() => polyarch.now.throughput.points.some(([, good]) => good > 800)")
        pause(page)
        page.locator(".speed").select_option("0.01")
        page.wait_for_function("() => polyarch.now.pace === 0.01")

        count = page.evaluate("polyarch.now.model.count")
        page.reload()
        button(page, "Resume").wait_for()
        assert page.evaluate("polyarch.now.model.count") == count
        assert page.locator(".speed").input_value() == "0.01"
        assert page.locator(".rate").input_value() == "1"
        assert page.locator(".load output").text_content() == "1,000 operations/s"
        assert "the leader, is killed" in page.locator(".happened").text_content()
        assert all(drawn(page, canvas) > 1000 for canvas in ("system", "latency", "throughput", "cells"))

        page.evaluate("navigator.serviceWorker.ready.then(() => null)")
        page.evaluate("""() => { const { now } = polyarch, end = now.end.bind(now);
            now.end = () => (sessionStorage.told = now.find("status").textContent, end()) }""")
        run.send_signal(signal.SIGINT)
        page.get_by_text("This is its whole recording").wait_for()
        assert page.evaluate("sessionStorage.told").startswith("The run has ended.")
        out, _ = run.communicate(timeout=60)
        assert "Every check holds." in " ".join(out.split())
        page.reload()  # the server is gone
        page.get_by_text(re.compile("Nothing was lost (when|while|under)")).wait_for()
        page.wait_for_function("() => document.querySelector('.clock').textContent")
        with page.expect_download() as download:
            button(page, "Save the recording").click()
        download.value.save_as(tmp_path / "whole.json")
        assert load_recording(tmp_path / "whole.json").runs[0].checks


def test_a_page_keeps_its_place_when_the_past_is_thinned_out(browser):
    little_room = (
        "import runpy, polyarch.report.view.past as past; past.LIMIT = 400; "
        "runpy.run_module('polyarch', run_name='__main__')"
    )
    with watched(browser, "raft", "kv", python=("-c", little_room)) as (_, page):
        page.locator(".node").select_option(label="server-1")
        page.get_by_label("Step back").click()
        button(page, "Back to now").wait_for()
        link = page.evaluate("() => (window.first = polyarch.now.model, polyarch.now.link)")
        page.wait_for_function("() => polyarch.now.model !== first && !polyarch.now.stale")
        assert page.evaluate("polyarch.now.link") == link
        assert page.evaluate("polyarch.now.model.sent[0]") > 0
        button(page, "Back to now").click()
        page.wait_for_function("at => polyarch.now.view.at > at", arg=link["at"])


def test_a_step_back_leaves_the_present_even_if_no_earlier_message_is_left(browser):
    with watched(browser, "raft", "kv") as (_, page):
        page.evaluate("() => { const { now } = polyarch; now.view.show(0, 1000, 0); now.step(false) }")
        assert not page.evaluate("polyarch.now.present")


def test_the_page_stays_in_the_present_when_the_run_ends(browser):
    with watched(browser, "raft", "kv", "--fault", "crash:leader@0.2") as (run, page):
        page.locator(".happened button", has_text="is killed").click()
        page.wait_for_function("() => polyarch.now.model.length > 2e6")
        button(page, "Back to now").click()
        now = page.wait_for_function(
            "() => polyarch.now.view.at > 1.5e6 && polyarch.now.view.at"
        ).json_value()
        run.send_signal(signal.SIGINT)
        page.get_by_text("This is its whole recording").wait_for()
        page.wait_for_function("() => document.querySelector('.clock').textContent")
        assert page.evaluate("polyarch.now.view.at") >= now - 1


RING = """() => { const { system, model: { nodes }, view } = polyarch.now;
    const living = nodes.ids.slice(1).filter((id) => !nodes.state(id, view.at));
    const inOrder = living.sort((a, b) => nodes.picture(a, view.at).ring - nodes.picture(b, view.at).ring);
    const next = (id) => inOrder[(inOrder.indexOf(id) + 1) % inOrder.length];
    const closed = system.links.every(({ from, to }) => to === next(from));
    return closed && system.links.length === living.length && living.length }"""


@pytest.mark.local
def test_a_ring_of_real_processes_mends_after_a_kill_by_keyboard(browser, tmp_path):
    with watched(browser, "chord", "lookup", "--on", "local", "--nodes", "4", "--rate", "10") as (_, page):
        page.wait_for_function(f"() => ({RING})() === 4")
        page.locator("canvas.system").focus()
        page.keyboard.press("Escape")
        for _ in range(2):
            page.keyboard.press("ArrowDown")
        page.wait_for_function("() => document.querySelector('.node').selectedOptions[0].text === 'peer-1'")
        button(page, "Kill").press("Enter")
        page.wait_for_function(f"() => ({RING})() === 3")
        page.locator(".happened", has_text="as its successor instead of peer-1, after its call").wait_for()
        pause(page)
        button(page, "Follow the next operation").click()
        page.locator(".hops", has_text="1. clients → peer-").wait_for()
        with page.expect_download() as download:
            button(page, "Save the recording").click()
        download.value.save_as(tmp_path / "saved.json")
        (saved,) = load_recording(tmp_path / "saved.json").runs
        assert len(saved.pictures.nodes) == 4
        assert saved.operations.begin


def test_a_double_click_kills_once_and_the_space_bar_pauses_afterwards(browser):
    with watched(browser, "kademlia") as (_, page):
        page.locator(".lesson", has_text="Select peer-3, and kill it.").wait_for()
        page.locator(".node").select_option(label="peer-3")
        button(page, "Kill").dblclick()
        page.locator(".happened", has_text="notices that peer-3 is gone").wait_for()
        page.locator(".advice", has_text="so it goes on around peer-3").wait_for()
        page.keyboard.press(" ")
        button(page, "Resume").wait_for()
        assert re.search(r"crash:peer-3@[\d.]+ --nodes 24 --k 3", page.locator(".command").text_content())
        page.keyboard.press("ArrowLeft")
        page.locator(".step", has_text="→").wait_for()
        page.evaluate("polyarch.now.follow(0)")
        page.locator(".legend", has_text=re.compile("the key, whose identifier is [01]{12}")).wait_for()
