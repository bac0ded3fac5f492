"""Reading the description of an application."""

from pathlib import Path

import pytest

import polyarch as pa
from polyarch.applications.description import YEAR, Step
from polyarch.applications.reader import overridden, read

TICKETS = Path(__file__).parents[2] / "examples" / "tickets.yaml"
GET = "requests: {get: {steps: [web 1ms]}}"


def test_the_example_is_read_with_its_units():
    found = read(TICKETS)
    browse, _, pay = found.requests
    assert (found.rate, found.users) == (1500, {"Frankfurt": 0.7, "Dallas": 0.3})
    assert (browse.share, browse.stale, browse.steps[1]) == (0.8, 5, Step("read", "seats", 0.0005))
    assert pay.later == (Step("compute", "mail", 0.02),)
    assert (found.machine.fails * YEAR, found.machine.repair) == pytest.approx((4, 1800))
    assert "machine.failover" in found.defaults
    assert "machine.cores" not in found.defaults


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_from_windows_reads_the_same(tmp_path, encoding):
    saved = tmp_path / "saved.yaml"
    saved.write_bytes(TICKETS.read_text().replace("\n", "\r\n").replace("2ms", "2 ms").encode(encoding))
    assert read(saved) == read(TICKETS)


def test_requests_without_a_share_divide_the_rest(described):
    kinds = "requests: {a: {share: 50%, steps: [a 1ms]}, b: {steps: [b 1ms]}, c: {steps: [c 1ms constant]}}"
    found = read(described("rate: 120/min", kinds))
    assert [found.rate, *(kind.share for kind in found.requests)] == [2, 0.5, 0.25, 0.25]
    assert found.requests[2].steps[0].distribution == "deterministic"


def test_an_option_replaces_only_the_target_for_its_figure():
    found = overridden(read(TICKETS), 10, ["cost<50"], {"price": "5"})
    assert found.expect == ("browse.p99<200ms", "availability>99.95%", "cost<50")
    assert (found.rate, found.machine.price) == (10, 5)


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        ([GET], "1: rate is missing"),
        (["rate: 1,500", GET], "2: rate takes requests per second"),
        (["rate: 1e999", GET], "2: rate takes"),
        (
            ["rate: 1", "requests:", "  get:", "    steps:", "    - web 1ms", "    - web 2"],
            "7: a step takes a time",
        ),
        (["rate: 1", "requests: {get: {steps: [read 1ms]}}"], "3: invalid step 'read 1ms'"),
        (["rate: 1", "requests: {get: {steps: [{web: 1ms}]}}"], "3: each entry of steps must be text"),
        (["rate: 1", "requests: {<b>: {steps: [web 1ms]}}"], "3: invalid name"),
        (["rate: 1", GET, "machine: {core: 2}"], "4: unknown key 'core'; did you mean 'cores'"),
        (["rate: 1", GET, "services: {}"], "4: unknown key 'services'"),
        (["rate: 1", GET, "users: {mars: 1}"], "4: unknown region 'mars'"),
        (["rate: 1", GET, "data: {seats: {keys: 5}}"], "4: no step reads or writes 'seats'"),
        (["rate: 1", GET, "expect: [put.p99<1s]"], "4: expect: .* the kinds of operation are get"),
        (["rate: 1", GET, "expect: [availability>99.9]"], "4: expect .* up to 100%"),
        (["#" * 1_000_001], " too large: the limit for an application is 1 MB"),
    ],
)
def test_a_mistake_is_reported_with_its_line(described, lines, message):
    with pytest.raises(ValueError, match=f"app.yaml:{message}"):
        pa.choose(described(*lines))
