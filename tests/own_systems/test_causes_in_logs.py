"""A crash is explained by its error, however much follows it."""

import pytest

from polyarch.own_systems.description.logs import cause_in

FIELDS = "    error: [Function: idle],\n    _connectionError: false,\n    port: 5432,\n" * 100


@pytest.mark.parametrize(
    ("error", "rest"),
    [
        ("error: terminating connection", f"    at parse (a.js:1:2) {{\n{FIELDS}}}\n\nNode.js v20.20.2"),
        ("no settings", "(Use `node --trace-uncaught ...` to show where)\n\nNode.js v22.1.0"),
        ("java.io.IOException: closed", "\tat a.B.c(B.java:1)\n" * 200),
        ("panic: closed", "goroutine 1 [running]:\nmain.(*A).b(0x1)\n\t/a/b.go:12 +0x1d\n" * 100),
    ],
    ids=["dump", "string", "java", "go"],
)
def test_the_error_is_quoted(error, rest):
    assert cause_in(f"listening\n{error}\n{rest}") == error


def test_an_error_of_long_ago_is_not_blamed():
    assert cause_in("Error: try again\n" + "served a page\n" * 100 + "out of memory") == "out of memory"
