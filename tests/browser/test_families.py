"""Each family of architectures is drawn as what it is, and overlays with the links that their nodes hold."""

from __future__ import annotations

import math
from functools import partial

import pytest
from test_page import drawn, link, serious

import polyarch as pa
from polyarch.experiment.recording.format import load_recording
from polyarch.experiment.recording.sim import Recorder
from polyarch.report.view.page import write_recording

pytestmark = pytest.mark.browser

BEFORE = 0.9
AFTER = 4.9


def opened(show, folder, architecture, job, **options):
    file = folder / "run.json"
    pa.run(architecture, job, **{"on": "sim", "duration": 1.0, "rate": 10.0, **options}, record=file)
    page = show(write_recording(load_recording(file), folder / "run.html"))
    assert drawn(page, "system") > 1000
    return page


def look_at(page, seconds):
    page.evaluate(
        "at => { const { now } = polyarch; now.follow(-1); now.select(-1); now.seek(at); now.paint() }",
        seconds * 1e6,
    )


def drawn_links(page):
    pairs = page.evaluate(
        """() => { const { system, model: { nodes } } = polyarch.now;
        return system.links.map(({ from, to }) => [nodes.name(from), nodes.name(to)]) }"""
    )
    return {tuple("origin-0" if name == "origin" else name for name in pair) for pair in pairs}


def spots(page):
    return page.evaluate(
        """() => { const { system, model: { nodes } } = polyarch.now;
        return Object.fromEntries([...system.arranged.spots].map(([id, spot]) => [nodes.name(id), spot])) }"""
    )


def closest_contact(node):
    return [min(node.buckets, key=lambda peer: peer.id ^ node.me.id).address]


OVERLAYS = {
    "chord": ("lookup", lambda node: [node.successors[0].address]),
    "pastry": ("lookup", lambda node: [node.leaves.next_up().address]),
    "kademlia": ("lookup", closest_contact),
    "flooding": ("lookup", lambda node: node.neighbours),
    "hyparview": ("broadcast", lambda node: node.active),
    "cyclon": ("broadcast", lambda node: node.made),
    "superpeers": ("lookup", lambda node: [peer.address for peer in node.superpeers if peer != node.me]),
    "swarm": ("files", lambda node: [name for name, known in node.known.items() if known.served]),
}
"""The job of each overlay, and the links of a node, read from its own fields."""


@pytest.mark.parametrize("architecture", OVERLAYS)
def test_the_drawn_links_are_those_of_the_nodes_before_and_after_a_kill(
    show, tmp_path, monkeypatch, architecture
):
    job, links_of = OVERLAYS[architecture]
    victim = "peer-9" if architecture == "superpeers" else "peer-3"
    real = {}
    attach = Recorder.__init__

    def attach_and_spy(recorder, session, **options):
        def spy(seconds):
            nodes = {name: node for name, node in session.control.nodes().items() if name != "tracker-0"}
            real[seconds] = {(name, other) for name, node in nodes.items() for other in links_of(node)}

        for seconds in BEFORE, AFTER:
            session.kernel.at(session.kernel.now + round(seconds * 1e9), None, partial(spy, seconds))
        attach(recorder, session, **options)

    monkeypatch.setattr(Recorder, "__init__", attach_and_spy)
    size = {"size": 16, "pieces": 32, "rate": None} if job == "files" else {}
    page = opened(show, tmp_path, architecture, job, duration=5.0, faults=f"crash:{victim}@1", **size)
    for seconds in BEFORE, AFTER:
        look_at(page, seconds)
        assert drawn_links(page) == real[seconds]
    assert any(victim in pair for pair in real[BEFORE])
    assert real[BEFORE] != real[AFTER] != set()
    dots = [spot for spot in spots(page).values() if "r" in spot]
    assert len(dots) == 16
    for i, a in enumerate(dots):
        assert all(math.hypot(a["x"] - b["x"], a["y"] - b["y"]) > a["r"] + b["r"] for b in dots[:i])


def test_chord_is_a_ring_by_identifier_whose_healthy_traffic_is_not_red(show, tmp_path):
    page = opened(show, tmp_path, "chord", "lookup")
    assert page.locator(".hops button").first.text_content().count("1. clients → peer-") == 1
    look_at(page, 0.5)
    peers = spots(page)
    ring = page.evaluate("polyarch.now.system.arranged.ring")
    del peers["clients"]
    clockwise = sorted(
        peers, key=lambda name: math.atan2(peers[name]["y"] - ring["y"], peers[name]["x"] - ring["x"])
    )
    assert drawn_links(page) == set(zip(clockwise, clockwise[1:] + clockwise[:1]))
    page.get_by_role("button", name="Whole run").click()
    link(page)
    warm = page.evaluate(
        """() => ["system", "spacetime"].map((name) => {
          const canvas = document.querySelector(`canvas.${name}`);
          const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
          const isWarm = (red, i) => data[i + 3] > 60 && red > Math.max(data[i + 1], data[i + 2]) + 15;
          return data.filter((red, i) => i % 4 === 0 && isWarm(red, i)).length })"""
    )
    assert warm == [0, 0]
    assert serious(page) == []


def test_a_click_anywhere_on_a_peer_selects_that_peer(show, tmp_path):
    page = opened(show, tmp_path, "chord", "lookup", nodes=40)
    missed = page.evaluate(
        """() => { const { system } = polyarch.now;
        return [...system.arranged.spots].filter(([id, { x, y, r }]) => r && [0, 1, 2, 3, 4, 5].some(
          (angle) => system.hit(x + r * Math.cos(angle), y + r * Math.sin(angle))?.node !== id)) }"""
    )
    assert missed == []
    spot = spots(page)["peer-7"]
    page.locator("canvas.system").click(position={"x": spot["x"] + spot["r"] - 1, "y": spot["y"]})
    page.locator(".state", has_text="fingers").wait_for()
    assert page.locator(".node option:checked").text_content() == "peer-7"


def test_edges_stand_by_region_with_their_hits(show, tmp_path):
    page = opened(show, tmp_path, "edges", "pages", rate=100.0)
    look_at(page, 1.0)
    frames = {frame["name"]: frame for frame in page.evaluate("polyarch.now.system.arranged.frames")}
    edge, tokyo = spots(page)["edge-1"], frames["Tokyo"]
    assert 0 < edge["x"] - tokyo["x"] < tokyo["w"]
    assert 0 < edge["y"] - tokyo["y"] < tokyo["h"]
    page.locator(".node").select_option(label="edge-1")
    page.locator(".state", has_text="hits").wait_for()


def test_tiers_and_their_replicas_stand_in_layers(show, tmp_path):
    placed = spots(opened(show, tmp_path, "replicated", "shop"))
    columns = [placed[name]["x"] for name in ("clients", "front", "switch", "logic-0", "data")]
    assert columns == sorted(set(columns))
    assert placed["logic-0"]["x"] == placed["logic-1"]["x"] == placed["logic-2"]["x"]


@pytest.mark.parametrize(("architecture", "term"), [("raft", "term"), ("multi_paxos", "round")])
def test_consensus_shows_roles_terms_and_logs(show, tmp_path, architecture, term):
    page = opened(show, tmp_path, architecture, "kv", duration=2.0, faults="crash:leader@0.5")
    page.locator(".happened button", has_text="becomes leader, because").click()
    page.locator(".state", has_text=f"roleleader{term}2").wait_for()
    assert f"log, by {term}" in page.locator(".state").text_content()
    assert drawn(page, "cells") > 1000
    assert "leader" not in page.locator(".state dt").all_text_contents()
    look_at(page, 0.4)
    follower = min(drawn_links(page))[0]
    page.locator(".node").select_option(label=follower)
    page.locator(".state dt", has_text="leader").wait_for()


@pytest.mark.parametrize("width", [1366, 400])
def test_the_line_from_the_clients_to_a_server_passes_through_no_other(show, tmp_path, width):
    page = opened(show, tmp_path, "raft", "kv", faults="crash:server-4@0.5")
    page.set_viewport_size({"width": width, "height": 768})
    look_at(page, 0.9)
    crossed = page.evaluate(
        """() => { const { now } = polyarch, { system, model: { nodes } } = now;
        return nodes.ids.slice(1).flatMap((server) => {
          now.select(0, server);
          now.paint();
          const { start, bend, end } = system.curves.get(server);
          const at = (t, k) => (1 - t) ** 2 * start[k] + 2 * t * (1 - t) * bend[k] + t * t * end[k];
          const steps = Array.from({ length: 100 }, (_, i) => i / 100);
          const inside = ({ x, y, w, h }, t) =>
            Math.abs(at(t, "x") - x) < w / 2 && Math.abs(at(t, "y") - y) < h / 2;
          const others = [...system.arranged.spots].filter(([id]) => id && id !== server);
          return others.filter(([, box]) => steps.some((t) => inside(box, t))).map(([id]) => [server, id]);
        }) }"""
    )
    assert crossed == []


def test_a_ring_has_its_values_and_its_whole_legend_on_a_small_laptop(show, tmp_path):
    page = opened(show, tmp_path, "chord", "lookup", duration=2.0, faults="crash:peer-3@0.5")
    page.set_viewport_size({"width": 1366, "height": 768})
    written = page.evaluate(
        """() => { const texts = [], pen = document.querySelector("canvas.system").getContext("2d");
        pen.fillText = (text) => texts.push(text);
        polyarch.now.paint();
        return texts }"""
    )
    changes = load_recording(tmp_path / "run.json").runs[0].pictures.changes
    identifiers = {change.picture.state["identifier"] for change in changes}
    assert len(identifiers & set(written)) == 15
    assert "beside each node: identifier" in page.locator(".legend").text_content()
    legend = page.locator(".legend").bounding_box()
    assert legend["y"] + legend["height"] <= 768


OWN = """
import polyarch as pa
from polyarch.jobs.kv import Kv
from polyarch.catalogue.architectures.client_server.single_server import SingleServer

MARKUP = "<img src=x onerror='document.title=1'>"

class Bystander(pa.Node):
    async def start(self):
        self.rounds = 0
        self.every(0.2, self.count)

    def count(self):
        self.rounds += 1

    def picture(self):
        return pa.Picture(
            group=MARKUP, role=f"{MARKUP}{self.rounds}", links={MARKUP: "server-0"}, state={MARKUP: MARKUP},
            cells=pa.Cells(MARKUP, [1]),
        )

class Mine(SingleServer):
    jobs = (Kv,)

    def build(self, system):
        super().build(system)
        system.role("bystander", Bystander(), count=2)
"""


def test_a_users_nodes_are_drawn_and_their_text_stays_text(show, tmp_path):
    (tmp_path / "mine.py").write_text(OWN)
    page = opened(show, tmp_path, tmp_path / "mine.py", "kv")
    page.locator(".happened button", has_text="bystander-1 becomes <img").last.click()
    page.locator(".state dt", has_text="<img src=x").first.wait_for()
    assert drawn_links(page) == {("bystander-0", "server"), ("bystander-1", "server")}
    assert page.locator("img").count() == 0


def test_a_single_node_has_one_name_in_the_state_of_another(show, tmp_path):
    page = opened(show, tmp_path, "swarm", "files", nodes=3, size=1, pieces=4, rate=1.0)
    look_at(page, 1.0)
    page.locator(".node").select_option(label="peer-0")
    page.locator(".state dd", has_text="origin").first.wait_for()
    assert "origin-0" not in page.locator(".state").text_content()
