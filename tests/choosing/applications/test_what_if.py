"""``choose --view`` without a browser: edits of the text, the drawings, and the server's guard."""

import http.client
import re
import threading
from xml.etree import ElementTree

import pytest

import polyarch as pa
from polyarch.api.what_if import Options, WhatIf
from polyarch.report.choice.live_page import Edit, WhatIfServer

REQUESTS = "requests: {get: {steps: [web 10ms]}}"
TEXT = f"application: a\nrate: 100\n{REQUESTS}\n"


def session(*architectures, **parameters):
    return WhatIf(Options(list(architectures), {}, parameters, None))


@pytest.mark.parametrize(
    "text",
    [
        f"application: é\nrate: 1,000  # kept\naverage: 100\n{REQUESTS}",
        f"application: a\nexpect:\n- p99<1s\n- cost<9\n# kept\nrate: 1k\naverage: 100\n{REQUESTS}",
        f"{{application: a, rate: 1,000, average: 100, zones: 1, {REQUESTS}}}  # kept",
        f"```yaml\n  application: a # kept\n  expect:\n  rate: 1000\n  average: 100\n  {REQUESTS}\n```",
    ],
)
def test_controls_change_the_text_in_any_form(text):
    controls, page = (
        {"rate": "50", "zones": "2", "survive": "any", "expect": "p90<2s\ncost<1,500"},
        session("replicated"),
    )
    reply = page.estimate(Edit(text, controls))
    assert (reply.controls, page.latest.average_per_s) == (controls, 5)
    assert "# kept" in reply.text


def test_a_mistake_has_its_line_and_no_path():
    reply = session().estimate(Edit(TEXT.replace("10ms", "10")))
    assert (reply.line, reply.view) == (3, None)
    assert reply.mistake.startswith("a step takes a time")


def test_only_the_latest_text_is_confirmed():
    page = session("one_server")
    assert page.estimate(Edit(TEXT)).view.state == "estimated"
    assert page.confirm(Edit(TEXT + "zones: 2")).view is None
    assert page.confirm(Edit(TEXT)).view.status.startswith("Confirmed")
    assert page.latest.best.latency_ms.mean > 10


def test_both_drawings_mark_the_parts():
    text = (
        "application: a\nrate: 10\nzones: 3\ndata: {files: {store: objects}}\nrequests:\n"
        "  get: {stale: 1h, size: 1MB, steps: [read files 1ms]}\n  put: {steps: [write a 1ms, later b 1ms]}"
    )
    view = session("replicated", shards=2, consumers=2, edge=1).estimate(Edit(text)).view
    labels = [node.text for node in ElementTree.fromstring(view.svg).findall(".//{*}text")]
    for part in "primary shard", "standby", "queue", "CDN", "object store: files":
        assert part in labels
        assert part in view.mermaid
    assert labels.count("primary shard") == 2


@pytest.mark.parametrize("places", ["zones: 2", "zones: 3", "users: {frankfurt: 1, sydney: 1}"])
def test_both_drawings_have_the_same_arrows_and_none_brings_requests_to_a_spare(places):
    text = (
        f"application: a\nrate: 10\n{places}\nexpect: [get.p99<90ms]\nrequests:\n"
        "  get: {stale: 1s, steps: [read a 1ms, later write a 1ms]}\n  put: {steps: [write a 1ms]}"
    )
    view = session("replicated", copies=2, caches=1, consumers=2).estimate(Edit(text)).view
    paths = ElementTree.fromstring(view.svg).findall(".//{*}path[@data-link]")
    drawn = {(*path.get("data-link").split(), not path.get("stroke-dasharray")) for path in paths}
    written = re.findall(r"([a-z]+)[\d_]* (-->|-\.->) ([a-z]+)", view.mermaid)
    assert drawn == {(source, target, arrow == "-->") for source, arrow, target in written}
    assert {link for link in drawn if {"standby", "monitor"} & {*link}} == {
        ("primary", "standby", False),
        ("monitor", "primary", False),
    }


def test_the_server_answers_only_its_own_page():
    with WhatIfServer("a.yaml", "</textarea><b>", [], {"estimate": session().estimate}) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()

        def status(method, path, body=None, **headers):
            connection = http.client.HTTPConnection(server.host)
            connection.request(method, path, body, headers)
            with connection.getresponse() as response:
                assert b"<b>" not in response.read()
                return response.status

        try:
            own, edit = f"/{server.secret}/", '{"text": ""}'
            assert status("GET", own) == status("POST", f"{own}estimate", edit) == 200
            assert status("GET", "/") == status("POST", "/wrong/estimate") == 403
            assert status("GET", own, Host="other.test") == 403
            assert status("POST", f"{own}estimate", Origin="http://other.test") == 403
            assert status("POST", f"{own}estimate", "[]") == 400
        finally:
            server.shutdown()


def test_view_requires_a_description():
    with pytest.raises(ValueError, match="view requires the description"):
        pa.choose("kv", view=True)
