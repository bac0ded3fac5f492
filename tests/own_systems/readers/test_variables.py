"""Variables in files."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from polyarch.own_systems.description.variables import interpolate, variables_of

VALUES = {"X": "x", "EMPTY": ""}


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("$X-${X}$$X", "x-x$X"),
        ("${EMPTY:-d}${EMPTY-d}${NO-d}", "dd"),
        ("${X:+y}${EMPTY:+y}${EMPTY+z}${NO+y}", "yz"),
        ("${NO:-${NO:-${X}}}!", "x!"),
        ("${X:-${NO:?never}}", "x"),
        ("${X:?needed}", "x"),
        ("$NO", ""),
        ("5 $ and $1", "5 $ and $1"),
    ],
)
def test_variables_are_replaced_as_compose_does(text: str, result: str) -> None:
    assert interpolate(text, VALUES) == result


@pytest.mark.parametrize(
    ("text", "complaint"),
    [("${NO:?say it}", "NO is not set: say it"), ("a ${ b}", "write $$"), ("${X:-a", "without its }")],
)
def test_what_cannot_be_replaced_is_refused(text: str, complaint: str) -> None:
    with pytest.raises(ValueError) as error:
        interpolate(text, VALUES)
    assert complaint in str(error.value)


@given(st.text(), st.text())
def test_any_text_can_be_written_and_any_value_comes_through(text: str, value: str) -> None:
    escaped = text.replace("$", "$$")
    assert interpolate(escaped, {}) == text
    assert interpolate(escaped + "${V}" + escaped, {"V": value}) == text + value + text


@given(
    st.dictionaries(
        st.from_regex(r"[A-Z]{1,5}", fullmatch=True), st.text(st.characters(exclude_characters="'\\"))
    )
)
def test_a_file_of_variables_gives_back_what_was_written(variables: dict[str, str]) -> None:
    assert variables_of("".join(f"{name}='{value}'\n" for name, value in variables.items()), {}) == variables
