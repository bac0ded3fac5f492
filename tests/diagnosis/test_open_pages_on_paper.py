"""Which files a page needs, and when a stream has missed a message."""

from types import SimpleNamespace

import pytest

from polyarch.core import Request, Response
from polyarch.diagnosis.checks.architectures.assets import assets_of, missing_asset
from polyarch.diagnosis.checks.architectures.live_pages import _is_missed

PING, NEWS = b'{"type": "ping", "at": 17}', b'{"type": "message", "text": "good morning", "id": 4}'


def page(html, target="/shop/cart"):
    return SimpleNamespace(sent=Request("GET", target), response=Response(200, html.encode(), "text/html"))


def result_of(steps, answer):
    try:
        step = next(steps)
        while True:
            step = steps.send(answer(step))
    except StopIteration as end:
        return end.value


def test_a_page_needs_its_own_scripts_and_style_sheets():
    html = """<script src="a.js?v=2"></script><link rel="Stylesheet" href="http://localhost:8000/b.css">
    <script src="https://cdn.example/c.js"></script><script src="//cdn.example/d.js"></script>
    <link rel="icon" href="/e.ico"><script src="data:text/javascript,1"></script><script src="http://["></script>
    <base href="/static/"><link rel="modulepreload" href="f.js">"""
    assert assets_of(page(html)) == ["/shop/a.js?v=2", "/b.css", "/static/f.js"]


@pytest.mark.parametrize(
    ("own", "other", "clause"),
    [
        ((200, "text/javascript"), (404, "text/plain"), "answers 404"),
        ((200, "text/javascript"), (200, "text/html"), "answers with a page"),
        ((200, "text/javascript"), (200, "text/javascript"), None),
        ((404, "text/plain"), (404, "text/plain"), None),
    ],
)
def test_a_file_is_missing_only_if_its_own_instance_has_it(own, other, clause):
    def answer(fetch):
        status, kind = (own, other)[fetch.instance]
        return Response(status, b"", kind)

    missing = result_of(missing_asset([page('<script src="/a.js"></script>')], 0, 1), answer)
    assert (missing and missing.clause) == clause


@pytest.mark.parametrize(
    ("nearby", "across", "idle", "is_missed"),
    [
        ([NEWS], [], [], True),
        ([NEWS, PING], [PING], [PING], True),
        ([NEWS], [NEWS.replace(b"4", b"5")], [], False),
        ([PING], [], [PING], False),
        ([], [], [], False),
    ],
)
def test_a_heartbeat_neither_stands_for_a_message_nor_is_missed(nearby, across, idle, is_missed):
    def answer(listen):
        return (nearby, across)[listen.write.instance] if listen.write else idle

    assert result_of(_is_missed(None, None, 0, 1), answer) == is_missed
