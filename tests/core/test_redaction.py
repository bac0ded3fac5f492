"""Secrets are masked where they stand, and wherever they appear once they are known."""

import shlex
from types import SimpleNamespace

import pytest

from polyarch.checking.stores.histories import Histories
from polyarch.checking.stores.records import Operation
from polyarch.core import Record, redaction
from polyarch.core.redaction import redacted, redacted_log, remember, without_secrets
from polyarch.experiment import catalogue
from polyarch.own_systems.description.masking import remember_secrets
from polyarch.own_systems.description.model import Description, Project, Service, Volume


@pytest.mark.parametrize(
    "form",
    [
        "GET / -H 'Authorization: §' -H 'Accept: */*'",
        'GET / -H "Api-Key: §"',
        shlex.join(["--ask", "GET / -H 'X-Auth: §'"]),
        "Cookie: §\nHost: shop",
        "{'authorization': '§', 'accept': '*/*'}",
        'POST /login {"user": "ada", "newPassword": "§"}',
        '{"body": "{\\"client_secret\\":\\"§\\"}"}',
        "POST /login user=ada&user[password]=§&remember=1",
        "GET /a?next=/b&access_token=§&page=2",
        "GET /maps?key=§",
        "postgres://shop:§@db/shop",
        "redis://:§@cache",
        "PGPASSWORD=§ psql",
        "STRIPE_KEY='§'",
        "redis-server --requirepass § --port 1",
        "refused: invalid token: § (expired)",
        "with Bearer §",
        "posting to https://hooks.slack.com/services/§",
        "<Password>§</Password>",
        'name="password"\r\n\r\n§\r\n--end',
    ],
)
def test_a_secret_is_masked_in_its_place(form):
    masked = redacted(form.replace("§", "s3cretValue1234"))
    assert masked == form.replace("§", "***") == redacted(masked)
    if "\r" not in form:
        assert redacted_log(f"1\n{form}\n".replace("§", "s3cretValue1234")) == f"1\n{masked}\n"


@pytest.mark.parametrize(
    "text",
    [
        "GET /get?key=key-21&token={unique}",
        "the token: 3 of 5 processes had it; token_ring:token=2",
        "auth: Connection refused; --place auth=frankfurt --fault crash:auth-0@1-2",
        "PASSWORD_FILE=/run/secrets/db PWD=/home/ada max_tokens=4096 bypass=always",
        "http://127.0.0.1:8000/a@b",
        '{"author": "Ada Lovelace", "passengers": "2000"}',
    ],
)
def test_other_text_stays(text):
    assert redacted(text) == text


def test_a_known_secret_is_masked_anywhere_unless_it_is_a_word_or_a_name():
    texts = ["PW=Tr0ub4dor", "-H 'Cookie: a=1; sid=0a1b2c3d4e5f6a'", "TOKEN=example", "SECRET=shop-db"]
    remember(texts, spared=["shop-db"])
    assert redacted("no Tr0ub4dor, 0a1b2c3d4e5f6a, example or shop-db") == "no ***, ***, example or shop-db"


@pytest.mark.parametrize("secret", ["Tr0ub4dor", "Tr0ub4dor3x7Qz"])
@pytest.mark.parametrize("before", ["\x1b[32m", "a\\n", "a%20"])
def test_a_known_secret_is_masked_after_a_colour_or_an_escape(secret, before):
    remember([], named=[("PW", secret)])
    assert redacted_log(f"{before}{secret}") == f"{before}***"
    assert redacted("xTr0ub4dor") == "xTr0ub4dor"


def test_a_known_secret_is_masked_in_the_spellings_of_logs():
    remember([], named=[("PW", 'it\'s "42"@home'), ("URL", "redis://:Tr0ub%40dor@cache")])
    assert redacted('it\'s \\"42\\"@home, it%27s%20%2242%22%40home, Tr0ub@dor') == "***, ***, ***"


def test_the_secrets_of_containers_are_known(tmp_path):
    files = {
        ".env": "export WORD='LEAK-of-variable' # a comment",
        "Dockerfile": "FROM app\nENV A=1 SIGNING_KEY=LEAK-of-image\nENV API_TOKEN LEAK-of-old-form\n",
        "redis.conf": "dir /data\nrequirepass LEAK-of-settings\n",
        "app.py": "token = readable.name\n",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    container = {
        "build": {
            "context": str(tmp_path),
            "dockerfile": "Dockerfile",
            "args": {"NPM_TOKEN": "LEAK-of-build"},
        },
        "healthcheck": {"test": ["CMD", "ping", "--password", "LEAK-of-check"]},
    }
    volumes = tuple(
        Volume(source=str(tmp_path / name), target=f"/{name}") for name in ("redis.conf", "app.py")
    )
    command = "sh", "-c", "serve --password 'LEAK-of-script'"
    web = Service(name="web", command=command, folder="", container=container, volumes=volumes)
    project = Project(resources={"secrets": {"word": {"environment": "WORD"}}})
    remember_secrets(
        Description(name="shop", file="c.yaml", root=str(tmp_path), services=(web,), project=project), {}
    )
    places = "variable", "image", "old-form", "settings", "build", "check", "script"
    assert [place for place in places if redacted(f"LEAK-of-{place}") != "***"] == []
    assert redacted("readable.name") == "readable.name"


def test_the_history_of_a_store_has_no_login(tmp_path):
    failed = Operation(
        0, "db", "get", ("k",), 0.0, 1.0, "info", None, "OSError: redis://:Tr0ub4dor@db is down"
    )
    Histories(tmp_path / "h").add(SimpleNamespace(operations=[failed]))
    assert "redis://:***@db is down" in (tmp_path / "h.kv.jsonl").read_text()


class Sample(Record):
    parameters: dict
    counts: dict
    lines: tuple


def test_a_record_keeps_everything_else(monkeypatch):
    counts = {"GET /?token=first": 1, "GET /?token=second": 2}
    sample = Sample({"api_key": "abc", "size": 3}, counts, (1, ["password=abcd"]))
    assert without_secrets(sample) == Sample(
        {"api_key": "***", "size": 3}, {"GET /?token=***": 1, "GET /?token=*** (2)": 2}, (1, ["password=***"])
    )
    monkeypatch.setenv("POLYARCH_SECRETS", "show")
    assert without_secrets(sample) is sample


def test_nothing_in_the_catalogue_is_taken_for_a_secret():
    for kind in (*catalogue.architectures().values(), *catalogue.jobs().values()):
        values = {name: p.default for name, p in kind.parameters.items()}
        words = [f"--{p.option} {p.default} {p.option}={p.default}" for p in kind.parameters.values()]
        sample = Sample(values, {}, (*words, *getattr(kind, "claims", ())))
        assert without_secrets(sample) == sample


@pytest.mark.parametrize("prefix", ["sk_live_", "ghp_", "glpat-", "xoxb-", "sk-proj-"])
def test_a_token_that_tells_its_issuer_is_masked_under_any_name(prefix):
    token = prefix + "a1" * 8
    assert redacted_log(f"boot {{'BILLING': '{token}'}}") == "boot {'BILLING': '***'}"
    assert redaction.is_secret("BILLING", token)
    assert redacted(f"ta{token} {prefix}short") == f"ta{token} {prefix}short"


def test_no_pattern_relies_on_what_early_releases_of_python_3_11_get_wrong():
    assert [one for one in redaction._PLACES if ")*+" in one] == []
