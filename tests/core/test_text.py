"""Files read as they were written, however short they are and wherever their first accent is."""

import gzip

import pytest
from hypothesis import given
from hypothesis import strategies as st

from polyarch.core.text import decoded, decoded_pieces
from polyarch.core.text_files import text_lines

SHORT = [
    "",
    "a",
    "é",
    "£",
    "€5",
    "µ\n",
    "Ø;",
    "ÀÉ",
    "½\u200b",
    "Café\n",
    "日本語",
    "я",
    "😀",
    "# coding: cp1251\né",
]
OF_A_SPREADSHEET = ["é", "£", "µ\n", "Café\r\n", "name;price\r\nCrème brûlée;5 €\r\n", "a,b\n“ÄÖÜ”,£2.55\n"]
MEGABYTE = 1 << 20


def read(data):
    return "".join(decoded_pieces([data]))


@pytest.mark.parametrize("text", SHORT)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le"])
def test_a_short_text_with_a_byte_order_mark_is_read(text, encoding):
    data = f"\ufeff{text}".encode(encoding)
    assert (decoded(data, "file"), read(data)) == (text, text)


@pytest.mark.parametrize("text", SHORT)
def test_a_short_text_in_utf_8_is_read(text):
    assert (decoded(text.encode(), "file"), read(text.encode())) == (text, text)


@given(st.text(st.characters(codec="utf-8", exclude_characters="\0\ufeff")))
def test_utf_8_is_never_taken_for_another_encoding(text):
    assert (decoded(text.encode(), "file"), read(text.encode())) == (text, text)


@pytest.mark.parametrize("text", OF_A_SPREADSHEET)
def test_the_windows_code_page_is_read(text):
    assert read(text.encode("cp1252")) == text


@pytest.mark.parametrize("encoding", ["utf-8", "cp1252", "utf-16"])
@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_the_first_accent_may_come_late_or_at_the_end_of_a_piece(tmp_path, encoding, pack):
    for length in [*range(MEGABYTE - 4, MEGABYTE + 1), 2 * MEGABYTE + 100]:
        text = ("1,CUP,2.55\n" * 200_000)[:length] + "€ café\n"
        (tmp_path / "sales.csv").write_bytes(pack(text.encode(encoding)))
        assert "".join(text_lines(tmp_path / "sales.csv")).endswith(text[-20:])


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_the_sample_may_end_inside_a_character(encoding):
    for length in [*range(2044, 2049), *range(4092, 4097)]:
        text = "a" * length + "😀 and more"
        assert decoded(text.encode(encoding), "file") == text


def test_a_log_that_is_cut_inside_a_character_keeps_the_others():
    assert read("GET /café 200\nGET /€".encode()[:-1]) == "GET /café 200\nGET /â\u201a"


def test_a_byte_that_the_code_page_lacks_leaves_the_others_alone():
    assert read(b"GET /\x81\nGET /caf\xe9\n").endswith("\nGET /café\n")


def test_a_comment_in_another_encoding_leaves_the_values_alone():
    data = "# 設定、\n".encode("shift_jis") + "NAME=José\n".encode()
    assert decoded(data, ".env", "replace").endswith("\nNAME=José\n")


def test_a_format_that_demands_unicode_refuses_the_windows_code_page():
    with pytest.raises(ValueError, match=r"^file:2: this is not UTF-8 text; save the file as UTF-8$"):
        decoded("a\ncafé\n\n".encode("cp1252"), "file")
