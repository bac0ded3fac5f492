"""A file past its limit is refused before a parser sees it, and every other file is read whole."""

import gzip
import json
import random

import pytest

from polyarch.core import limits
from polyarch.core.limits import Limit, PastLimit

SMALL = Limit("a sample", 1, depth=4, values=50)


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_a_file_is_read_up_to_its_limit(tmp_path, pack):
    file = tmp_path / "f"
    file.write_bytes(pack(b"x" * 1_000_000))
    assert SMALL.read(file) == b"x" * 1_000_000
    file.write_bytes(pack(b"x" * 1_000_001))
    with pytest.raises(PastLimit, match="f: too large: the limit for a sample is 1 MB"):
        SMALL.read(file)


def test_a_file_without_an_end_is_refused():
    with pytest.raises(PastLimit):
        SMALL.read("/dev/zero")


def test_compressed_files_may_be_joined_and_a_damaged_one_is_named(tmp_path):
    file, parts = tmp_path / "f.gz", [b"a" * 3_000_000, random.Random(1).randbytes(1_500_000), b"c"]
    packed = b"".join(gzip.compress(part, 1) for part in parts)
    file.write_bytes(packed + b"\0\0")
    assert limits.LOG.read(file) == b"".join(parts)
    for data, why in (packed[:-4], "cut short"), (packed + b"more", "damaged"):
        file.write_bytes(data)
        with pytest.raises(ValueError, match=why):
            limits.LOG.read(file)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-32"])
def test_text_is_read_in_any_unicode_encoding(tmp_path, encoding):
    (tmp_path / "f").write_text('["é"]', encoding)
    assert SMALL.text(tmp_path / "f") == '["é"]'
    assert SMALL.json(tmp_path / "f") == '["é"]'.encode()


def test_another_encoding_is_refused_with_its_line(tmp_path):
    (tmp_path / "f").write_text("a\né", "latin-1")
    with pytest.raises(ValueError, match="f:2: this is not UTF-8"):
        SMALL.text(tmp_path / "f")


def test_the_depth_of_json_is_exact_whatever_its_strings_hold(monkeypatch):
    monkeypatch.setattr(limits, "_PIECE", 7)
    chance = random.Random(1)

    def word():
        return "".join(chance.choices('[]{}",\\é', k=chance.randrange(6)))

    for _ in range(300):
        value, depth = word(), chance.randint(2, 8)
        for _ in range(depth):
            value = chance.choice([[word(), value, word()], {word(): value}])
        text = json.dumps(value, ensure_ascii=chance.random() < 0.5)
        Limit("it", 1, depth).check_json(text, "f")
        with pytest.raises(PastLimit, match="nested too deeply"):
            Limit("it", 1, depth - 1).check_json(text.encode(), "f")


def test_the_values_of_json_are_counted():
    SMALL.check_json(json.dumps([",,,"] * 50), "f")
    with pytest.raises(PastLimit, match="too many values"):
        SMALL.check_json(json.dumps([0] * 51), "f")


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("a: &a [1, 1, 1, 1]\nb: &b [*a, *a, *a, *a]\nc: [*b, *b, *b, *b]", "f:3: too many values"),
        ("a: &a [[1]]\nb: &b [*a]\nc: [*b]", "f:3: nested too deeply"),
        ("[" * 500 + "]" * 500, "f:1: nested too deeply"),
        ("a: &a [*a]", r"f:1: the alias \*a contains itself"),
        (f"a: &a {'x' * 400_000}\nb: [*a, *a]", "f:2: too large"),
    ],
    ids=range(5),
)
def test_yaml_is_measured_with_its_aliases_expanded(text, why):
    with pytest.raises(PastLimit, match=why):
        SMALL.check_yaml(text, "f")


@pytest.mark.parametrize("text", ["a: &a {x: [1]}\nb: {<<: *a}", "a: [", "a: *unknown", ""])
def test_other_yaml_is_left_to_its_parser(text):
    assert SMALL.check_yaml(text, "f") is None
