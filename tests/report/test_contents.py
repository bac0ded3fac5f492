"""The text of a long message keeps its short values."""

import pytest

import polyarch as pa
from polyarch.experiment.recording.contents import arguments_in_words, value_in_words
from polyarch.experiment.recording.format import ANSWER, CALL, in_words

ENTRIES = [(1, "client-4/1", "put", "key-1", None, number) for number in range(9)]


class Append(pa.Record):
    term: int
    entries: list
    commit: int


@pytest.mark.parametrize(
    ("kind", "value", "text"),
    [
        (CALL, (3, ENTRIES, 7, True), "3, [[1, 'client-4/1', 'put', 'key-1', None, 0], [1…, 7, True"),
        (CALL, (Append(3, ENTRIES, 7),), "Append(3, [[1, 'client-4/1', 'put', 'key-1', None, 0], …, 7)"),
        (ANSWER, ("x" * 70, 7), f"['{'x' * 53}…, 7]"),
        (CALL, ("x" * 70, "y" * 90, 7), f"'{'x' * 39}…, '{'y' * 12}…, 7"),
        (CALL, ("key", [1, 2]), "'key', [1, 2]"),
    ],
)
def test_the_longest_value_is_cut_first(kind, value, text):
    assert in_words(kind, value) == text


def test_many_short_values_are_cut_at_the_end():
    assert in_words(CALL, tuple(range(100, 130))) == ", ".join(map(str, range(100, 130)))[:59] + "…"


@pytest.mark.parametrize("padding", range(0, 60, 3))
def test_a_cut_does_not_reveal_a_part_of_a_secret(padding):
    assert "Tr0" not in in_words(CALL, ("x" * padding, "redis://:Tr0ub4dor@db.example.com:6379/0", "y" * 30))


class Peer(pa.Record):
    id: int
    address: str


@pytest.mark.parametrize(
    ("values", "names", "text"),
    [
        ((Append(3, ENTRIES, 7),), ["request"], "term: 3, entries: 9 items, commit: 7"),
        (
            (Peer(2**63, "peer-1"), b"\x00" * 2000),
            ["sender", "the_data"],
            "sender: peer-1, the data: 2,000 bytes",
        ),
        (("x" * 70, 1 / 3, None, True), [], "a text of 70 characters, 0.3333, none, yes"),
        (("x" * 40,) * 4, [], f"{'x' * 40}, {'x' * 40} and 2 more"),
    ],
)
def test_the_viewer_names_the_values_and_cuts_none(values, names, text):
    assert arguments_in_words(values, names) == text


@pytest.mark.parametrize("padding", range(0, 120, 9))
def test_the_viewer_shows_no_secret(padding):
    url = "redis://:Tr0ub4dor@db.example.com:6379/0"
    assert "Tr0" not in arguments_in_words(("x" * padding, url)) + value_in_words("x" * padding + f" {url}")
