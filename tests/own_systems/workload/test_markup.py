"""Pages as applications really write them."""

import pytest

from polyarch.core import Response
from polyarch.diagnosis.copy.observing.visible import page_of
from polyarch.own_systems.requests.markup import tags_of


def page(body):
    return page_of("GET /", "ada", Response(200, body, "text/html"))


@pytest.mark.parametrize(
    "before",
    [
        pytest.param(b"<div>row " * 5000, id="open tags"),
        pytest.param(b"<p>" + b"x" * 11_000_000 + b" ", id="long text"),
        b"<html><body>a</body></html> ",
        b"<![unknown]><!x><?php ?>",
        b"<meta charset=utf-16>\xff\xfe ",
    ],
)
def test_a_page_is_read_to_its_end(before):
    assert page(before + "caf&eacute; 5€".encode()).words[-2:] == ("café", "5€")


@pytest.mark.parametrize("body", [b"", b" ", b"<", b"<!-- open", b"</p>"])
def test_a_page_may_have_no_elements(body):
    assert {tag.name.strip("/") for tag in tags_of(body)} <= {"", "html", "body", "p"}


def test_only_controls_that_can_be_used_offer_their_values():
    body = b"""<INPUT TYPE=radio VALUE=tea><button class="disabled:grey" value="Ada's">
        <input value="token" type="hidden"><option value="gone" disabled><!-- <option value="old"> -->"""
    assert page(body).offers == {"tea", "Ada's"}
