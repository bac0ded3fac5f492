"""Reading the description of an application."""

import itertools
from pathlib import Path

import pytest
from msgspec.structs import replace

import polyarch as pa
from polyarch.choosing.applications.description import YEAR, Step
from polyarch.choosing.applications.places import estimated_round_trip
from polyarch.choosing.applications.reader import overridden, read
from polyarch.choosing.applications.spelling import mistyped_data
from polyarch.choosing.applications.targets import target_of
from polyarch.core import regions

TICKETS = Path(__file__).parents[3] / "examples" / "tickets.yaml"
GET = "requests: {get: {steps: [web 1ms]}}"


def test_the_example_is_read_with_its_units():
    found = read(TICKETS)
    browse, _, pay = found.requests
    assert (found.rate, found.users) == (1500, {"Frankfurt": 0.7, "Dallas": 0.3})
    assert (browse.share, browse.stale, browse.size, browse.steps[1]) == (
        0.8,
        5,
        8000,
        Step("read", "seats", 0.0005),
    )
    assert pay.later == (Step("compute", "mail", 0.02),)
    assert (found.machine.fails * YEAR, found.machine.repair) == pytest.approx((4, 1800))
    assert "machine.failover" in found.defaults
    assert "machine.cores" not in found.defaults


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_from_windows_reads_the_same(tmp_path, encoding):
    saved = tmp_path / "saved.yaml"
    saved.write_bytes(TICKETS.read_text().replace("\n", "\r\n").replace("2ms", "2 ms").encode(encoding))
    assert read(saved) == read(TICKETS)


@pytest.mark.parametrize(
    "rate", ["1,500", "1500 rps", "1.5k", "1 500 requests per second", "90k/min", "5.4M an hour"]
)
def test_a_description_reads_the_same_as_people_type_it(described, rate):
    clean = read(described(
        "rate: 1500", "users: [washington, frankfurt, sao-paulo]",
        "requests: {get: {size: 40kB, steps: [web 1.5ms, read a 1ms]}}", "data: {a: {keys: 1000000}}",
        "machine: {cores: [2, 4, 128], price: 1035, repair: 30min, fails: 4/year}",
    ))  # fmt: skip
    typed = read(described(
        f"rate: {rate}", "users: [us-east-1, europe-west3, São Paulo]",
        "requests: {get: {size: 40 KB, steps: [web 1,5 ms, read a 1 msec]}}", "data: {a: {keys: 1,000,000}}",
        "machine: {cores: [2,4,128], price: $1,035 a month, repair: 30 mins, fails: 4 times a year}",
        "expect: [P99 < 1 sec, availability > 99,9 %, cost < $1,500]",
    ))  # fmt: skip
    assert replace(typed, expect=()) == clean
    assert [target_of(text, typed).value for text in typed.expect] == pytest.approx([1000, 0.999, 1500])


def test_a_description_that_was_copied_from_a_page_reads_the_same(tmp_path):
    text = f"```yaml\n{TICKETS.read_text()}```\n".replace(": ", ":\N{NO-BREAK SPACE}")
    (saved := tmp_path / "saved.yaml").write_text(text, encoding="utf-8")
    assert read(saved) == read(TICKETS)


def test_estimated_distances_are_declared_and_within_their_stated_error(described):
    found = read(described("rate: 1", GET, "users: [us-west-2, london]"))
    assert found.defaults["distances"].endswith("Oregon")
    for pair in itertools.combinations(regions.names(), 2):
        assert estimated_round_trip(*pair) == pytest.approx(regions.round_trip(*pair), rel=0.4)


@pytest.mark.parametrize(
    ("step", "network"),
    [
        ("later 2000 x write a 1ms", "5Gbit/s"),
        ("later 2,000x write a 1ms", "5 Gbps"),
        ("2k \N{MULTIPLICATION SIGN} later write a 1ms", "5000 Mb/s"),
        ("{later 2000 x: [write a 1ms]}", "625MB/s"),
    ],
)
def test_repeats_and_bandwidths_read_the_same_as_people_type_them(described, step, network):
    found = read(
        described("rate: 1", f"requests: {{a: {{steps: [{step}]}}}}", f"machine: {{network: {network}}}")
    )
    assert (found.requests[0].steps, found.requests[0].runs) == ((), [(Step("write", "a", 0.001), 2000)])
    assert found.machine.network_of(4) == 1.25e9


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
        (["rate: 1.500", GET], "2: 1.500 is ambiguous; write 1500 or 1.5"),
        (
            ["rate: 1", "requests: {get: {steps: [read a 1ms]}}", "data: {a: {keys: 50.000}}"],
            "4: 50.000 is ambiguous",
        ),
        (
            ["rate: 1", "requests:", " a: {steps: [read seats 1ms]}", " b: {steps: [write Seats 1ms]}"],
            "5: seats and Seats",
        ),
        (["rate: 1", "average: 2", GET], "3: average must not exceed rate"),
        (["rate: 1", GET, "machine: {disk: 500}"], "4: disk takes a size with its unit"),
        (["rate: 1", GET, "machine: {cores: []}"], "4: cores takes a number, or a list"),
        (["rate: 1", GET, "modules: {wep: {workers: 4}}"], "4: unknown key 'wep'; did you mean 'web'"),
        (["rate: 1", "requests: {get: {steps: [{parallel: web 1ms}]}}"], "3: parallel takes a list"),
        (["rate: 1", "peak: 10", GET], "3: peak takes a time"),
        (["rate: 1", "connections: many", GET], "3: connections takes an integer"),
        (["rate: 1", GET, "machine: {network: 5GB}"], "4: network takes a bandwidth"),
        (["rate: 1", GET, "expect: [get.done<1h]"], "4: .* done requires a request with later steps"),
        (
            ["rate: 1", "requests: {a: {steps: [later a 1s]}}", "expect: [a.done<5]"],
            "4: .* done takes a time",
        ),
        (["rate: 1", "requests: {a: {steps: [0 x a 1s]}}"], "3: N x STEP takes a number above 0"),
        (["rate: 1", "requests: {a: {steps: [{1M x: [1M x a 1s]}]}}"], "3: a step can run at most"),
        (["rate: 1", "requests: {a: {steps: [{transaction: [a 1s]}]}}"], "3: a transaction must read or"),
        (["rate: 1", "requests: {a: {steps: [{transaction: [later a 1s]}]}}"], "3: a transaction cannot"),
        (["rate: 1", "requests: {a: {steps: [read a 1s]}}", "data: {a: {store: s3}}"], "4: store takes"),
        (
            [
                "rate: 1",
                "requests: {a: {steps: [{transaction: [read a 1s]}]}}",
                "data: {a: {store: objects}}",
            ],
            "4: a transaction uses a, so it needs the database",
        ),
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
        (
            ["rate: 1", "requests: {get: {steps: [read seat 1ms]}}", "data: {seats: {keys: 5}}"],
            r"3: a step uses 'seat', but data describes 'seats' \(.*app.yaml:4\)",
        ),
        (["rate: 1", GET, "expect: [put.p99<1s]"], "4: expect: .* the kinds of operation are get"),
        (["rate: 1", GET, "expect: [availability>99.9]"], "4: expect .* up to 100%"),
        (["#" * 1_000_001], " too large: the limit for an application is 1 MB"),
    ],
)
def test_a_mistake_is_reported_with_its_line(described, lines, message):
    with pytest.raises(ValueError, match=f"app.yaml:{message}"):
        pa.choose(described(*lines))


@pytest.mark.parametrize(
    ("one", "other", "is_suspect"),
    [
        ("link", "links", True),
        ("entries", "entry", True),
        ("oredrs", "orders", True),
        ("carts", "cards", False),
        ("shard1", "shard12", False),
    ],
)
def test_similar_names_of_data_get_a_remark(described, one, other, is_suspect):
    lines = "rate: 5", f"requests: {{get: {{steps: [read {one} 1ms, write {other} 1ms]}}}}"
    assert any(mistyped_data(read(described(*lines)))) == is_suspect
    both = f"data: {{{one}: {{size: 1GB}}, {other}: {{keys: 9}}}}"
    assert not any(mistyped_data(read(described(*lines, both))))
