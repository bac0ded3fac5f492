"""A value that is named as a password is masked even if it is a word, and so is a random value of .env."""

import pytest

from planted_secrets import post
from polyarch.core import Random
from polyarch.core.redaction import redacted, redacted_data, redacted_log
from polyarch.own_systems.description.masking import redact_logs, remember_secrets
from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.journeys.recording.exchanges import meant
from polyarch.own_systems.journeys.recording.links import Links
from polyarch.own_systems.journeys.recording.steps import Steps
from polyarch.own_systems.requests.secrets import secrets_for, store, stored_in
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.visits import step_of

WORDS = ["butterfly", "postgres", "example", "frog", "shop"]


def project(folder, variables):
    (folder / ".env").write_text("".join(f"{name}={value}\n" for name, value in variables.items()))
    service = Service(name="postgres", command=("serve",), folder="")
    found = Description(name="shop", file="c.yaml", root=str(folder), services=(service,), logs=str(folder))
    remember_secrets(found, {})
    return found


@pytest.mark.parametrize("log", ["postgres-0.log", "postgres-standby.log", "postgres-migration.txt"])
@pytest.mark.parametrize("word", WORDS)
def test_a_word_is_masked_in_logs_answers_and_queries(tmp_path, word, log):
    (tmp_path / log).write_text(f"using the relay with {word}.\n")
    redact_logs(project(tmp_path, {"RELAY_PASSWORD": word}))
    assert (tmp_path / log).read_text() == "using the relay with ***.\n"
    assert redacted_data(f'{{"relay": "{word}"}}') == '{"relay": "***"}'
    assert redacted(f"GET /test?relay={word} fails") == "GET /test?relay=*** fails"


def test_a_rare_word_is_masked_in_sentences_too(tmp_path):
    project(tmp_path, {"RELAY_PASSWORD": "butterfly"})
    assert redacted("web ended (using the relay with butterfly)") == "web ended (using the relay with ***)"


def test_the_names_of_the_system_stay_readable(tmp_path):
    project(tmp_path, {"A_PASSWORD": "postgres", "B_PASSWORD": "shop", "ALLOW_EMPTY_PASSWORD": "yes"})
    said = "postgres is down: run --parts postgres --fault crash:postgres --call 'POST /shop: GET shop:cart'"
    assert redacted(said) == said
    data = "yes, postgres:5432 has /var/lib/postgres and shop:cart:7"
    assert redacted_data(data) == data


@pytest.mark.parametrize("value", ["k3Vq9Lp2Xw7Zt5Rb", "https://hooks.example/k3Vq9Lp2Xw7Zt5Rb/post"])
def test_a_random_value_is_masked_under_any_name(tmp_path, value):
    project(tmp_path, {"RELAY": value, "BUCKET": "uploads-2024-eu"})
    assert redacted_log("k3Vq9Lp2Xw7Zt5Rb opens uploads-2024-eu") == "*** opens uploads-2024-eu"


@pytest.mark.parametrize("word", WORDS)
def test_a_journey_has_no_password_and_sends_what_was_recorded(tmp_path, word):
    project(tmp_path, {"RELAY_PASSWORD": word})
    write = post({"relay": word, "user": "postgres"}, target="/shop/postgres")
    steps = Steps(Links(meant([write])), stored_in(tmp_path), tmp_path / "uploads")
    step = steps.step(write, (), ())
    assert step["ask"] == 'POST /shop/postgres {"relay": "{env:RELAY_PASSWORD}", "user": "postgres"}'
    store(steps.secrets, tmp_path)
    asked = step_of(step, set(), tmp_path).request.concrete(Random(1), "")
    user = Session(values=secrets_for([step["ask"]], tmp_path))
    sent = user.request(asked.method, asked.target, asked.headers, asked.body.decode(), asked.form)
    assert (sent.target, sent.body) == (write.target, write.body)
