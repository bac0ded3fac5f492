"""What is written down holds no secrets, and sends what was recorded."""

import asyncio
import json
import random
from compression import zstd

import aiohttp
import brotli
import pytest
from aiohttp import web

from planted_secrets import FIELDS, multipart, planted, post
from polyarch.core import Random, Response, redaction
from polyarch.core.known_secrets import KnownSecrets
from polyarch.core.redaction import redacted, redacted_log, without_secrets
from polyarch.diagnosis.copy.paths import without_ids
from polyarch.diagnosis.oracle.usual.costs import shape
from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.journeys.recording.exchanges import Exchange, meant
from polyarch.own_systems.journeys.recording.links import Links, route_words
from polyarch.own_systems.journeys.recording.relay import Relay
from polyarch.own_systems.journeys.recording.slots import slots_of
from polyarch.own_systems.journeys.recording.steps import Steps
from polyarch.own_systems.journeys.recording.text import dumped
from polyarch.own_systems.requests.secrets import secrets_for, store
from polyarch.own_systems.requests.sending.connections import Door
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.templates import unique_value
from polyarch.own_systems.requests.visits import label, scripts_in
from polyarch.runtimes.links.ledger import told

pytestmark = pytest.mark.varies


def draft(folder, write, page=""):
    """All that is written about a request, and the request that its file sends."""
    folder.mkdir(exist_ok=True)
    shown = Exchange("GET", "/", {}, b"", Response(200, page.encode(), "text/html"))
    steps = Steps(Links(meant([shown, write])), {}, folder / "uploads")
    text = dumped({"setup": [steps.step(write, (), ())]})
    (folder / "polyarch.yaml").write_text(text, encoding="utf-8")
    store(steps.secrets, folder)
    request = scripts_in(read_settings(folder / "compose.yaml", {}))[0].steps[0].request
    asked, user = request.concrete(Random(1), ""), Session(values={"id": "7", **secrets_for([text], folder)})
    sent = user.request(asked.method, asked.target, asked.headers, asked.body.decode(), asked.form)
    written = "\n".join([text, str(request), label(request)])
    return written, post(sent.body, sent.headers["content-type"], sent.target)


@pytest.mark.parametrize("seed", range(5))
def test_planted_secrets_are_sent_and_appear_in_no_output(tmp_path, seed):
    for number, (secret, write, page) in enumerate(planted(random.Random(seed))):
        redaction._known = KnownSecrets()
        written, sent = draft(tmp_path / str(number), write, page)
        assert slots_of(sent) == slots_of(write)
        written += redacted_log(f"got {secret}")
        if len(secret) > 5:  # a shorter one may be a figure of the sentence
            written += str(without_secrets({"said": [f"no {secret}"]}))
        written += redaction.redacted_field("note", secret)
        assert secret[:7] not in written.replace("+", " ")


def test_ordinary_values_remain(tmp_path):
    plain = {"pin": "top", "shipping": "2500", "mail": "Ada1@shop.example", "order": "4111111111111112"}
    written, _ = draft(tmp_path, post(plain))
    assert "env:" not in written
    assert json.dumps(plain) in written


def test_records_mask_personal_secrets_and_keep_figures():
    typed = '{"cvv": 123, "pin": "4821", "n": "4111 1111 1111 1111", "q": "go(password: \\"tea\\")"}'
    assert redacted(typed) == '{"cvv": ***, "pin": "***", "n": "***", "q": "go(password: \\"***\\")"}'
    figures = "0.4111111111111111 " + " ".join(unique_value(Random(seed), "") for seed in range(300))
    assert redacted(figures) == figures


def test_a_short_secret_is_masked_in_data_but_not_in_a_sentence():
    redaction.remember_typed(["4821", "test"])
    text = "4821 runs of a test (GET /a?n=48210&q=test), and (POST /pay?api_key=***)."
    assert redacted(text) == text.replace("q=test", "q=***")
    assert redacted_log("form {'word': 'test', 'x': 'test run'}") == "form {'word': '***', 'x': '*** run'}"
    assert redacted("/pay?api_key=*)x") == "/pay?api_key=***"


@pytest.mark.parametrize(
    "target",
    ["/cart/pay?api_key={env:KEY}", "/cart/{id}/pay.php?a=b&to=/home", "/?rest_route=/cart/pay&key=***"],
)
def test_names_come_from_the_route(target):
    assert route_words(target) == ["cart", "pay"]


@pytest.mark.parametrize("secret", ["4821", "482193", "teapot", "green+tea", "Zk3vQ9xLm2PwaB"])
@pytest.mark.parametrize("field", ["word", "api_key"])
def test_a_replay_that_knows_a_secret_gives_its_request_the_saved_name(field, secret):
    recorded = without_ids(f"/pay?{field}={secret}")
    redaction.remember_typed([secret.replace("+", " ")])
    assert redacted(recorded) == without_ids(f"/pay?{field}={secret}")
    assert secret not in redacted(recorded)


def test_git_ignores_an_upload_with_a_secret(tmp_path):
    draft(tmp_path, multipart({"a": ("pay.csv", "ada,DE89370400440532013000"), "b": ("tea.csv", "green")}))
    assert (tmp_path / "uploads/.gitignore").read_text() == "/1-pay.csv\n"


@pytest.mark.parametrize(
    "text",
    [
        "{word} {env:HOME} {1-5} {a,b} {id} {{unique}} {U+007B}",
        "a\r\n=> GET /b \n",
        '{"a":"{date}"}',
        "@$x \ue000",
    ],
)
def test_recorded_text_stays_text(tmp_path, text):
    assert draft(tmp_path, post(text, "text/plain"))[1].body == text.encode()
    for carrier in FIELDS:
        assert slots_of(draft(tmp_path, carrier("text", text))[1]) == slots_of(carrier("text", text))


@pytest.mark.parametrize(
    ("key", "shown"),
    [
        ("cart:ada.lovelace@example.com", "cart:*"),
        ("shop:production:carts:by-owner:ada.lovelace@example.com", "shop:production:carts:by-owner:*"),
        ("sess:qwertzuiop", "sess:*"),
        ("s:Zk3vQ9xLm2Pw-aB", "s:*"),
        ("product:17:stock", "product:N:stock"),
    ],
)
def test_a_timeline_shows_no_owner_of_a_key(key, shown):
    head = f"*2\r\n$3\r\nGET\r\n${len(key)}\r\n{key}\r\n".encode()
    assert shape(told(["web-0", "redis-0", 6379, head, 0, 1, 1, 1, b"", 1])) == f"GET {shown}"


@pytest.mark.parametrize(("encoding", "compress"), [("br", brotli.compress), ("zstd", zstd.compress)])
def test_the_recorder_passes_on_compressed_bodies(encoding, compress):
    headers = {"content-encoding": encoding}

    async def echo(request):
        return web.Response(body=compress(await request.read()), headers=headers)

    async def record():
        await (runner := web.ServerRunner(web.Server(echo))).setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        await (relay := Relay({"": Door(runner.addresses[0][1])})).open()
        async with aiohttp.request(
            "POST", relay.addresses[""], data=compress(b"tea"), headers=headers
        ) as got:
            body = await got.read()
        await relay.close()
        await runner.cleanup()
        return body, relay.exchanges[0].response.body

    assert asyncio.run(record()) == (b"tea", b"tea")
