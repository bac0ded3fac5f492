"""Every control of a recording's page, its widths, and whether everybody can use it."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import msgspec
import pytest

import polyarch as pa
from polyarch.experiment.recording.format import Recording, load_recording
from polyarch.report.view.page import write_recording

pytestmark = pytest.mark.browser

AXE = Path(__file__).parent.parent.parent / "web" / "node_modules" / "axe-core" / "axe.min.js"


def seconds(page: Any) -> float:
    """The moment that is shown."""
    return float(page.locator(".clock").first.text_content().split()[0])


def link(page: Any) -> dict[str, int]:
    """What the address says, once it has been written."""
    page.wait_for_function(
        """() => !polyarch.now.asked
        && location.hash.slice(1) === `${new URLSearchParams(polyarch.now.link)}`"""
    )
    return {name: int(value) for name, value in re.findall(r"(\w+)=(\d+)", page.evaluate("location.hash"))}


def span(page: Any) -> int:
    now = link(page)
    return now["to"] - now["from"]


def drawn(page: Any, name: str) -> int:
    """How many points of a canvas have a colour."""
    count: int = page.evaluate(
        """name => { const c = document.querySelector(`canvas.${name}`);
        const { data } = c.getContext("2d").getImageData(0, 0, c.width, c.height);
        return data.filter((value, i) => i % 4 === 3 && value).length }""",
        name,
    )
    return count


def serious(page: Any) -> list[str]:
    """What keeps people from using a page."""
    page.evaluate(AXE.read_text())
    return [
        f"{v['id']}: {n['target']} {n['failureSummary']}"
        for v in page.evaluate("axe.run()")["violations"]
        if v["impact"] in ("serious", "critical")
        for n in v["nodes"]
    ]


@pytest.mark.parametrize("width", [400, 900, 1400])
@pytest.mark.parametrize("name", ["raft", "shop", "broken", "large"])
def test_it_fits_and_shows_all_its_pictures(show: Any, pages: dict[str, Path], name: str, width: int) -> None:
    page = show(pages[name], width)
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    for canvas in ("system", "latency", "spacetime"):
        assert drawn(page, canvas) > 1000


@pytest.mark.parametrize("scheme", ["light", "dark"])
@pytest.mark.parametrize("name", ["raft", "broken"])
def test_axe_finds_nothing_serious(show: Any, pages: dict[str, Path], name: str, scheme: str) -> None:
    page = show(pages[name], 1400 if scheme == "light" else 400, color_scheme=scheme)
    assert serious(page) == []


def test_the_buttons_step_play_and_zoom(show: Any, pages: dict[str, Path]) -> None:
    page = show(pages["raft"])
    begin, length = seconds(page), span(page)
    page.get_by_label("Step forward").click()
    link(page)
    assert seconds(page) > begin
    page.get_by_label("Step back").click()
    page.get_by_label("Step back").click()
    link(page)
    assert seconds(page) < begin
    page.get_by_label("Show less time").click()
    assert span(page) == pytest.approx(length / 2, abs=2)
    page.get_by_label("Show more time").click()
    assert span(page) == pytest.approx(length, abs=2)
    page.get_by_role("button", name="Whole run").click()
    assert span(page) >= 3_000_000
    page.get_by_text("Play").click()
    before = seconds(page)
    page.wait_for_timeout(400)
    page.get_by_role("button", name="■ Stop").click()
    link(page)
    assert seconds(page) > before
    stopped = seconds(page)
    page.wait_for_timeout(200)
    assert seconds(page) == stopped


def test_votes_and_appends_differ_in_colour_and_are_named_where_there_is_room(
    show: Any, pages: dict[str, Path]
) -> None:
    page = show(pages["raft"])  # it opens at the election
    legend = page.evaluate(
        """Object.fromEntries([...document.querySelectorAll(".kinds span")].map(
        entry => [entry.textContent, getComputedStyle(entry, "::before").borderTopColor]))"""
    )
    assert {"request_vote", "append_entries"} <= legend.keys()
    assert len(set(legend.values())) == len(legend)
    assert any(text.startswith("request_vote") for text in page.evaluate("polyarch.now.spacetime.labels"))
    page.get_by_role("button", name="Whole run").click()
    page.wait_for_function("polyarch.now.spacetime.labels.length === 0")


def test_rows_are_grouped_by_role_and_nothing_is_left_unnamed(show: Any, tmp_path: Path) -> None:
    file = tmp_path / "run.json"
    pa.run("highly_available", on="sim", duration=1.0, rate=20.0, faults="crash:logic-0@0.5", record=file)
    (run,) = load_recording(file).runs
    unread = msgspec.structs.replace(run, names=("bytes",) * len(run.names))
    page = show(write_recording(Recording((unread,)), tmp_path / "run.html"))
    rows = page.evaluate("polyarch.now.spacetime.rows.map(who => polyarch.now.model.label(who))")
    assert rows == ["clients", "front-0", "front-1", "logic-0", "logic-1", "data-0", "data-1", "data-2"]
    page.get_by_role("button", name="Whole run").click()
    page.locator(".kinds", has_text="traffic with PostgreSQL").wait_for()
    page.locator(".happened button", has_text="notices that logic-0 is gone").click()
    page.locator("select.node").select_option(label="logic-0")
    page.locator(".state", has_text="statusdeadcalls").wait_for()


def test_keys_do_the_same(show: Any, pages: dict[str, Path]) -> None:
    page = show(pages["raft"])
    begin, length = seconds(page), span(page)
    page.keyboard.press("ArrowRight")
    link(page)
    assert seconds(page) > begin
    page.keyboard.press("+")
    assert span(page) == pytest.approx(length / 2, abs=2)
    page.locator(".window").focus()
    start = link(page)["from"]
    page.keyboard.press("PageDown")
    assert link(page)["from"] > start


def test_a_line_of_what_happened_leads_to_its_moment(show: Any, pages: dict[str, Path]) -> None:
    page = show(pages["raft"])
    line = page.locator(".happened button").first
    assert "the leader, is killed" in line.text_content()
    line.click()
    assert link(page)["at"] == int(line.get_attribute("data-at"))
    assert line.get_attribute("aria-current") == "true"


def test_the_window_is_moved_and_drawn(show: Any, pages: dict[str, Path]) -> None:
    page = show(pages["raft"])
    before = link(page)
    page.locator(".spacetime").scroll_into_view_if_needed()
    thumb = page.locator(".thumb").bounding_box()
    assert thumb["width"] >= 40  # however little time it stands for
    page.mouse.move(thumb["x"] + 20, thumb["y"] + 8)
    page.mouse.down()
    page.mouse.move(thumb["x"] + 220, thumb["y"] + 8, steps=4)
    page.mouse.up()
    after = link(page)
    assert after["from"] > before["from"] + 100_000
    assert after["to"] - after["from"] == pytest.approx(before["to"] - before["from"], abs=2)
    canvas = page.locator("canvas.latency").bounding_box()
    page.mouse.move(canvas["x"] + 100, canvas["y"] + 80)
    page.mouse.down()
    page.mouse.move(canvas["x"] + 400, canvas["y"] + 80, steps=4)
    page.mouse.up()
    assert span(page) > 500_000


def test_an_operation_is_followed_and_the_address_leads_back_to_it(show: Any, pages: dict[str, Path]) -> None:
    page = show(pages["shop"])
    place = page.evaluate(
        """() => { const p = polyarch.now.latency, k = p.order.findIndex(i => p.failed[i]), i = p.order[k];
        return [p.x(p.ends[k]), p.y(p.took[i])] }"""
    )
    page.locator("canvas.latency").click(position={"x": place[0], "y": place[1]})
    link(page)
    followed = page.locator(".followed").text_content()
    assert re.match(r"Following .*: failed after", followed)
    assert "op" in link(page)
    again = show(pages["shop"], link=f"#{page.url.partition('#')[2]}")
    assert again.locator(".followed").text_content() == followed
    assert link(again) == link(page)
    page.get_by_text("Stop following").click()
    assert "op" not in link(page)


def test_refused_tries_are_shown_if_asked_for(show: Any, pages: dict[str, Path]) -> None:
    page = show(pages["raft"])
    page.get_by_role("button", name="Whole run").click()
    link(page)

    def messages() -> int:
        return int(page.locator(".hint").text_content().split()[0].replace(",", ""))

    few = messages()
    page.locator(".retries").check()
    link(page)
    assert messages() > few


def test_the_fault_of_a_selected_part_or_connection_is_added_to_the_command(
    show: Any, pages: dict[str, Path]
) -> None:
    page = show(pages["shop"])
    command, canvas = page.locator(".command"), page.locator("canvas.system")
    before = command.text_content()
    places = page.evaluate("[1, 2, 3].map(who => polyarch.now.system.centre(who))")
    names = page.evaluate("[1, 2, 3].map(who => polyarch.now.model.parts[who].name)")
    data, logic = names.index("data-0"), names.index("logic-0")
    canvas.click(position=dict(zip("xy", places[logic])))
    page.get_by_text("Kill it in the next run").click()
    assert re.fullmatch(re.escape(before) + r" --fault crash:logic-0@[\d.]+-[\d.]+", command.text_content())
    page.get_by_text("Remove the fault").click()
    assert command.text_content() == before
    between = [(a + b) / 2 for a, b in zip(places[data], places[logic])]
    canvas.click(position=dict(zip("xy", between)))
    page.get_by_text("Cut it in the next run").click()
    assert re.search(r" --fault 'partition:\S+-0\|\S+-0@[\d.]+-[\d.]+'$", command.text_content())


def test_a_hundred_thousand_messages_move_smoothly(show: Any, pages: dict[str, Path]) -> None:
    page = show(pages["large"])
    page.get_by_text("Stop following").click()
    page.get_by_role("button", name="Whole run").click()
    page.wait_for_timeout(300)
    # How long it takes to draw a part of the run, wherever it is: what is elsewhere costs nothing.
    took = page.evaluate(
        """() => { const now = polyarch.now, times = [];
        for (let at = 0; at < 900000; at += 30000) {
          now.view.show(at, at + 20000); const begin = performance.now();
          now.spacetime.draw(now.view); times.push(performance.now() - begin); }
        return times.sort((a, b) => a - b)[times.length >> 1] }"""
    )
    assert took < 50
    assert page.locator("*").count() < 200  # no element for each message


def test_without_javascript_it_can_be_read(show: Any, pages: dict[str, Path]) -> None:
    page = show(pages["raft"], java_script_enabled=False)
    assert page.locator("h1").text_content().startswith("Nothing was lost when Raft's leader died")
    assert page.locator(".still svg").is_visible()
    assert page.get_by_text("operations succeed again").is_visible()
    assert not page.get_by_text("Play").is_visible()
