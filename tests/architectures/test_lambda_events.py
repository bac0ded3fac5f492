"""Events as payload format 2.0 describes them."""

import pytest

from polyarch.architectures.services.functions.handlers import event_of
from polyarch.core import Request


def test_repeated_fields_are_joined_and_cookies_are_a_list():
    headers = {"cookie": "a=1; b=2", "user-agent": "curl"}
    event = event_of(Request("GET", "/a%20b?t=1&t=2&empty=&bad=%ff", b"", headers), "7", 1584039838.39)
    assert event["queryStringParameters"] == {"t": "1,2", "empty": "", "bad": "\ufffd"}
    assert event["cookies"] == ["a=1", "b=2"]
    context = event["requestContext"]
    assert (event["rawPath"], context["http"]["path"], context["http"]["userAgent"]) == (
        "/a%20b",
        "/a b",
        "curl",
    )
    assert (context["time"], context["timeEpoch"]) == ("12/Mar/2020:19:03:58 +0000", 1584039838390)
    assert {"accountId", "apiId", "domainName", "domainPrefix"} <= context.keys()


def test_what_a_request_lacks_is_absent():
    assert not {"cookies", "queryStringParameters", "body"} & event_of(Request("GET", "/"), "7", 0).keys()


@pytest.mark.parametrize(
    ("kind", "body"),
    [
        ("application/json; charset=utf-8", "a=1"),
        ("text/csv", "a=1"),
        ("application/x-www-form-urlencoded", "YT0x"),
        ("image/png", "YT0x"),
    ],
)
def test_the_content_type_decides_whether_a_body_is_encoded(kind, body):
    event = event_of(Request("POST", "/", b"a=1", {"content-type": kind}), "7", 0)
    assert (event["body"], event["isBase64Encoded"]) == (body, body != "a=1")
