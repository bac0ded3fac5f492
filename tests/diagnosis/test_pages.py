"""What people are shown, beside undisturbed runs."""

import tracemalloc

import pytest
from msgspec.structs import replace

from polyarch.core import Response
from polyarch.diagnosis.copy.observing import visible
from polyarch.diagnosis.copy.observing.visible import page_of
from polyarch.diagnosis.oracle.checkers.pages import Readings, is_stale, page_difference, page_differences
from polyarch.diagnosis.oracle.observation import Observation, Page


def run(body="", status=200, **headers):
    response = Response(status, body.encode(), "text/html", headers)
    return Observation(pages=(page_of("GET /", "ada", response),))


@pytest.mark.parametrize(
    ("first", "second", "seen", "words"),
    [
        ("<p>took 3ms", "<p>took 4ms", "<p>took 9ms", None),
        ("<li>a<li>b", "<li>a<li>b", "<li>b<li>a", None),
        ("at 10:59", "at 10:59", "at 11:00", None),
        (
            "<script>1</script>a",
            "<script>1</script>a",
            "<script>2</script>a<input type=hidden value=x>",
            None,
        ),
        ("<li>tea x1", "<li>tea x2", "<li>tea x3<li>tea x4", ((), ("tea", "x3", "x4"))),
        ("<input value=7>", "<input value=7>", "<input value=8>", (("7",), ("8",))),
        ('{"a": 1, "b": 2}', '{"a": 1, "b": 2}', '{"a": 2, "b": 1}', (("a=1", "b=2"), ("a=2", "b=1"))),
    ],
)
def test_only_visible_and_steady_content_is_compared(first, second, seen, words):
    found = page_differences([run(first), run(second)], run(seen))
    assert [(difference.missing, difference.surplus) for difference in found] == ([words] if words else [])


@pytest.mark.parametrize(
    ("row", "around"),
    [
        ('{{"name": "{}", "role": "{}"}}', "[{}, {}]"),
        ('"{}": {{"role": "{}"}}', "{{{}, {}}}"),
        ("<tr><td>{}<td>{}", "<table>{}{}</table>"),
        ("<div><div>{}</div><br><div>{}</div></div>", "<p>Members</p>{}{}"),
    ],
)
def test_rows_may_change_places_but_their_values_may_not(row, around):
    def members(*pairs):
        return run(around.format(*(row.format(*pair.split()) for pair in pairs)))

    usual = [members("ada admin", "bob guest")]
    assert page_differences(usual, members("bob guest", "ada admin")) == []
    [difference] = page_differences(usual, members("ada guest", "bob admin"))
    assert difference.sentence == "Afterwards GET / shows something else than usual."


@pytest.mark.parametrize(
    ("usual", "seen", "minutes", "differs"),
    [
        ("09:30", "14:00", 30, True),
        ("14:00", "14:15", 1, True),
        ("14:00", "14:15", 20, False),
        ("12:59", "1:01", 0, False),
        ("2027-01-05T23:59:58.120Z", "2027-01-05T00:00:01.004Z", 0, False),
        ("09:30 10:00", "09:30 10:02", 0, False),
        ("09:30 10:00", "09:45 10:02", 0, True),
    ],
)
def test_a_time_may_move_only_as_far_as_the_clock_has(usual, seen, minutes, differs):
    sample, page = (run(text).pages[0] for text in (usual, seen))
    assert bool(page_difference([sample], replace(page, age=60.0 * minutes))) == differs


def test_a_redirect_may_have_a_new_id_but_must_lead_to_the_same_page():
    usual = [run(status=302, location=f"/orders/{key}") for key in "ab"]
    assert page_differences(usual, run(status=302, location="/orders/c")) == []
    [difference] = page_differences(usual, run(status=302, location="/login"))
    assert difference.sentence == "Afterwards GET / redirects elsewhere."


@pytest.mark.parametrize("flaw", [{"pages": ()}, {"gap": "db could not be read"}])
def test_an_incomplete_run_is_not_called_equal(flaw):
    assert page_differences([replace(run(), **flaw)], run()) is None


@pytest.mark.parametrize(("token", "bytes_per_word"), [("<p>{}", 15), ("<input type=hidden value={}>", 3)])
def test_the_runs_of_a_large_page_share_its_words(token, bytes_per_word):
    rows = "<li>tea and three biscuits " * 2000
    run("<p>loads the parser")
    tracemalloc.start()
    try:
        runs = [run(token.format(number) + rows) for number in range(10)]
        visible._content.cache_clear()
        visible._text.cache_clear()
        kept, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert kept < bytes_per_word * sum(len(one.pages[0].words) for one in runs)


@pytest.mark.parametrize("body", ["<b>{}</b>", '{{"seen": "{}"}}'])
def test_recent_ages_are_alike(body):
    ages = "Just now", "3&nbsp;seconds&nbsp;ago", "about a minute AGO"
    assert len({run(body.format(age)).pages[0].words for age in ages}) == 1


def test_a_page_is_stale_only_if_no_other_restart_changes_it_so():
    def read(*texts):
        return Readings(*(Page("GET /", "", 200, words=tuple(text.split())) for text in texts))

    assert is_stale([read("ada pid1", "ada pid1", "bob pid2"), read("ada pid3", "ada pid3", "bob pid4")])
    assert not is_stale([read("ada pid1", "ada pid1", "ada pid2"), read("ada pid3", "ada pid3", "ada pid4")])
    assert not is_stale([read("ada", "bob", "bob")])
