"""What the real search engines of ``make stores-test`` cannot show."""

import contextlib
import http.server
import socketserver
import ssl
import threading

import pytest
import trustme

from polyarch.own_systems.products.catalogue.elasticsearch import Elasticsearch


class WithoutIndices(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        is_elastic = self.headers["authorization"] == "Basic ZWxhc3RpYzpwdy0x"
        status = b"200 OK" if is_elastic else b"401 No"
        self.wfile.write(b"HTTP/1.0 %s\r\nContent-Length: 2\r\n\r\n{}" % status)


@pytest.mark.parametrize("wants_tls", [True, False])
def test_elasticsearch_is_read_with_or_without_tls_after_an_outage(tmp_path, monkeypatch, wants_tls):
    monkeypatch.chdir(tmp_path)
    socketserver.UnixStreamServer("down", WithoutIndices).server_close()
    with (
        socketserver.UnixStreamServer("up", WithoutIndices) as server,
        contextlib.closing(Elasticsearch("down", ("elastic", "pw-1"))) as store,
    ):
        if wants_tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            trustme.CA().issue_cert("search").configure_cert(context)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        with pytest.raises(ConnectionError):
            store.collections()
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        try:
            store.path = "up"
            assert store.collections() == {}
            assert store.uses_tls == wants_tls
        finally:
            server.shutdown()
            thread.join()


@pytest.mark.parametrize("part", ["defaults", "settings", None], ids=["9.2", "set", "older"])
def test_elasticsearch_is_asked_for_the_vectors_that_it_would_leave_out(monkeypatch, part):
    def ask(method, target, query=None):
        if "/_settings/" in target:
            return {"notes": {part: {"index.mapping.exclude_source_vectors": "true"}}} if part else {}
        assert part or "_source" not in query, "an older server refuses that option"
        is_whole = not part or query.get("_source") == {"exclude_vectors": False}
        hit = {"_id": "1", "_source": {"embedding": [0.5]} if is_whole else {}}
        return {"_scroll_id": "a", "hits": {"hits": [] if "scroll_id" in query else [hit]}}

    store = Elasticsearch("", ("", ""))
    monkeypatch.setattr(store, "ask", ask)
    monkeypatch.setattr(store, "send", lambda *_, **__: None)
    assert [one.value for one in store.documents("notes")] == ['{"embedding": [0.5]}']
