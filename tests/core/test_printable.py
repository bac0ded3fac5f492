"""Users' text cannot control a terminal."""

import pytest

from polyarch.core.printable import printable


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("é 日本\tcolumn\nline\r\n", "é 日本\tcolumn\nline\n"),
        ("\x1b[1;31mERROR\x1b[0m: no", "ERROR: no"),
        ("\x1b]0;title\x07", r"\x1b]0;title\x07"),
        ("failed\rpassed\x1b[2K\x9b1A\x08", r"failed\rpassed\x1b[2K\x9b1A\x08"),
        ("\x1b\x1b[0m[2J", r"\x1b[2J"),
        ("a\u202eb\udcff", r"a\u202eb\udcff"),
    ],
    ids=range(6),
)
def test_control_characters_are_spelled_out(text, shown):
    assert printable(text) == shown
    assert printable(shown) == shown
