"""Outside hosts are named, and answered inside the run.  The services have no route out."""

import json

import pytest
from labs import ask, script

from polyarch.own_systems.description.outside import sentences
from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.readers.stand_ins import read_stand_ins
from polyarch.runtimes.component import ComponentError

CLIENT = """
import smtplib, socket, ssl, socketserver
from urllib.request import Request, urlopen

def call(url, body=None, key="", context=None):
    return urlopen(Request(url, body, {"Idempotency-Key": key}), timeout=2, context=context).read().decode()

def mail(port):
    tls = ssl.create_default_context()
    link = smtplib.SMTP_SSL("mail.test", context=tls) if port == 465 else smtplib.SMTP("mail.test", port)
    if port == 587:
        link.starttls(context=tls)
    link.login("shop", "dummy")
    return link.sendmail("a@shop.test", "b@shop.test", "Subject: Receipt")

def newsletter(port):
    link = (smtplib.SMTP_SSL if port == 2465 else smtplib.SMTP)("news.test", port, timeout=9)
    if port == 1025:
        link.starttls()
    link.sendmail("a@shop.test", "b@shop.test", "<p>" * 50_000)
    return link.has_extn("starttls")

def attempt(work):
    try:
        return str(work())
    except OSError as error:
        return repr(error)

at_start = [attempt(lambda: call(f"https://{host}/rates")) for host in ("flags.test", "listed.test")]
WORK = {
    "start": lambda: at_start,
    "charge": lambda: call("https://pay.test/charges", b"5"),
    "keyed": lambda: call("https://pay.test/charges", b"5", "order-1"),
    "dearer": lambda: call("https://pay.test/charges", b"9", "order-1"),
    "later": lambda: call("https://later.test/charges", b"5", "order-2"),
    "news": lambda: [newsletter(port) for port in (1025, 2465, 80) * 2],
    "stated": lambda: call("http://listed.test:9000/orders/7", b""),
    "pinned": lambda: call("https://pinned.test", context=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)),
    "hook": lambda: call("https://pay.test/hooks/T01/dummyDUMMYdummyDUMMYdumm?sig=a", b""),
    "off": lambda: call("https://off.test"),
    "database": lambda: socket.create_connection(("sql.test", 5432)),
    "mail": lambda: [mail(port) for port in (25, 465, 587)],
}

class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        work = WORK[self.request.recv(999).split()[1][1:].decode()]
        self.request.sendall(b"HTTP/1.1 200 OK\\r\\n\\r\\n" + attempt(work).encode())

socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer(("127.0.0.1", 80), Handler).serve_forever()
"""
SETTINGS = """
stand_ins:
  off.test: false
  news.test:1025:
  news.test:2465:
  news.test:80:
  listed.test:9000:
    GET /rates: {body: stable}
    POST /orders/*: {status: 201, json: {paid: true, amount: 5, rate: 1.5, code: "07", note: null}}
"""


def settings(folder, text):
    (folder / "polyarch.yaml").write_text(text)
    return read_stand_ins(read_settings(folder / "compose.yaml", {}))


@pytest.fixture(scope="module")
def lab(here, namespaces, tmp_path_factory):
    stated = settings(tmp_path_factory.mktemp("stand-ins"), SETTINGS)
    lab = here.open("stand-ins", script("web", CLIENT), stand_ins=stated)
    here.run(lab.start("web-0"))
    yield lab
    here.run(lab.close())


@pytest.fixture
def do(here, lab):
    here.run(lab.exchanges())
    return lambda work: here.run(ask(here.run(lab.door("web")), f"/{work}"))


@pytest.mark.local
class TestLive:
    def test_calls_pass_the_wires_in_plain_text_and_a_key_repeats_its_answer(self, here, lab, do):
        ids = [json.loads(do(work))["id"] for work in ("charge", "charge", "keyed", "keyed")]
        assert ids[0] != ids[1] != ids[2] == ids[3]
        calls = [(e.target, e.what, e.status) for e in here.run(lab.exchanges()) if e.source == "web-0"]
        assert calls == [("pay.test", "POST /charges", 200)] * 4

    def test_mail_is_accepted_with_and_without_tls(self, here, lab, do):
        assert do("mail") == "[{}, {}, {}]"
        assert [e.port for e in here.run(lab.exchanges()) if e.what == "MAIL FROM"] == [25, 465, 587]

    def test_long_lines_pass_on_any_listed_port_and_tls_is_offered_once(self, do):
        assert do("news") == str([False, False, True] * 2)

    def test_a_key_with_another_body_is_refused(self, do):
        first = do("keyed")
        assert "400" in do("dearer")
        assert do("keyed") == first

    def test_they_return_to_any_mark_in_any_order(self, here, lab, do):
        empty, answers = here.run(lab.mark_stand_ins()), {}
        for _ in range(2):
            here.run(lab.rewind_stand_ins(empty))
            answer = do("later")
            answers[answer] = here.run(lab.mark_stand_ins())
        for answer, mark in [*answers.items()] * 2:
            here.run(lab.rewind_stand_ins(mark))
            assert do("later") == answer
        assert sum(one.target == "later.test" for one in here.run(lab.exchanges())) == 6

    def test_the_token_of_a_webhook_is_not_recorded(self, here, lab, do):
        do("hook")
        assert here.run(lab.exchanges())[-1].what == "POST /hooks/*/*"

    def test_an_answer_can_be_stated(self, do):
        assert json.loads(do("stated")) == {
            "paid": True,
            "amount": 5,
            "rate": 1.5,
            "code": "07",
            "note": None,
        }

    def test_every_start_finds_only_the_listed_hosts(self, here, lab, do):
        first = do("start")
        assert "gaierror" in first
        assert first.endswith("'stable']")
        here.run(lab.kill("web-0"))
        here.run(lab.start("web-0"))
        assert do("start") == first

    @pytest.mark.parametrize(
        ("fault", "error"),
        [("crash", "URLError"), ("pause", "timed out"), ("http-429", "429"), ("http-503", "503")],
    )
    def test_a_stand_in_fails_and_returns(self, here, lab, do, fault, error):
        do("charge")
        here.run(lab.disturb_host("pay.test", fault))
        failed = do("charge")
        here.run(lab.disturb_host("pay.test", ""))
        assert error in failed
        assert "id" in json.loads(do("charge"))

    def test_what_was_not_tested_is_named(self, here, lab, do):
        for work in "pinned", "off", "database":
            assert "Error" in do(work)
        hosts = [one for one in here.run(lab.outside_hosts()) if one.is_untested]
        assert [
            text.removesuffix(" (for web), so that work was not tested") for text in sentences(hosts)
        ] == [
            "a client rejected the certificate of the stand-in for pinned.test",
            "no request of HTTP or SMTP reached the stand-in for sql.test",
            "no stand-in replaces off.test",
        ]

    def test_a_failed_start_names_the_host(self, here, namespaces):
        lab = here.open("no-start", script("web", "import socket; socket.gethostbyname('vault.test')"))
        with pytest.raises(ComponentError, match=r"vault\.test \(for web\) could not be reached.*stand_ins"):
            here.run(lab.start("web-0"))
        here.run(lab.close())


@pytest.mark.parametrize("word", ["false", "off", "No"])
def test_they_can_be_switched_off(tmp_path, word):
    assert not settings(tmp_path, f"stand_ins: {word}").enabled


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("maybe", "takes false here"),
        ("['https://a.test']", "names such as"),
        ("[192.0.2.1]", "names such as"),
        ("{a.test: {/charges: {}}}", "written like POST"),
        ("{a.test: {GET /: {paid: true}}}", "takes the fields"),
        ("{a.test: {GET /: {status: succeeded}}}", "from 200 to 599"),
        ('{a.test: {GET /: {headers: {a: "b\\nc"}}}}', "one line"),
    ],
)
def test_a_mistake_is_named_with_its_line(tmp_path, text, said):
    with pytest.raises(ValueError, match=rf"polyarch\.yaml:1: .*{said}"):
        settings(tmp_path, f"stand_ins: {text}")
