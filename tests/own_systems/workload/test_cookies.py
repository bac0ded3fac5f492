"""An application gets back the cookies that it has set, as it does from a browser."""

import pytest

from polyarch.core import Response
from polyarch.own_systems.requests.cookies import cookies_in
from polyarch.own_systems.requests.sending.sessions import Session


@pytest.mark.parametrize(
    "cookie",
    ['cart={"tea": 1, "for": "Ada L"}', "name=Zoë L", "path=x", 'note="a\\012b"', "id=YQ==", "a b=c"],
)
def test_a_cookie_returns_unchanged(cookie):
    user = Session()
    user.keep_cookies(Response(200, cookies=(f"{cookie}; Priority=High; Path = /shop/", "last=1")))
    header = user.request("GET", "/shop/cart", {}, "").headers["cookie"]
    assert header == f"{cookie}; last=1"
    assert cookies_in(f"{header};") == [tuple(cookie.split("=", 1)), ("last", "1")]
    assert user.request("GET", "/shopping", {}, "").headers["cookie"] == "last=1"
