"""Random values and weak passwords stay out of a journey, which still sends what was recorded."""

import json
import random
import re
from urllib.parse import unquote

import pytest

from planted_secrets import ORDINARY, PLACES, leaked, post, random_values, with_header
from polyarch.core import Random, Response, redaction
from polyarch.core.known_secrets import KnownSecrets
from polyarch.core.redaction import redacted, redacted_log
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.journey import WrittenJourney
from polyarch.own_systems.journeys.recording.slots import slots_of
from polyarch.own_systems.requests.formats.curl import basic
from polyarch.own_systems.requests.secrets import secrets_for, store
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.visits import step_of

KEY, ID = "9f8e7d6c5b4a39281706f5e4d3c2b1a0", "3b241101-e2bb-4255-8caf-4136c566a962"


def written(folder, *exchanges, stores=True):
    folder.mkdir(exist_ok=True)
    journey = WrittenJourney(exchanges, (), {}, folder / "uploads")
    steps = journey.steps
    if stores:
        store(journey.writer.secrets, folder)
    return steps


def sent(step, folder):
    asked = step_of(step, set(), folder).request.concrete(Random(1), "")
    user = Session(values=secrets_for([step["ask"]], folder))
    request = user.request(asked.method, asked.target, asked.headers, asked.body.decode(), asked.form)
    return Exchange(request.method, request.target, dict(request.headers), request.body, Response(200))


def content(request):
    """All that a request says, whatever its encoding."""
    values = [(slot.name, unquote(slot.value)) for slot in slots_of(request)]
    return values, unquote(request.target), re.findall(rb'name="[^"]*"', request.body)


def page(body, target="/"):
    return Exchange("GET", target, {}, b"", Response(200, body.encode(), "text/html"))


@pytest.mark.parametrize("place", range(len(PLACES)))
def test_a_random_value_is_sent_but_not_written(tmp_path, place):
    for number, value in enumerate(random_values(random.Random(place))):
        folder = tmp_path / str(number)
        (step,) = written(folder, PLACES[place](value))
        assert not leaked(value, f"{step} {[file.name for file in folder.glob('uploads/*')]}"), step
        assert content(sent(step, folder)) == content(PLACES[place](value))


@pytest.mark.parametrize("value", ORDINARY)
def test_an_ordinary_value_stays_readable(tmp_path, value):
    (step,) = written(tmp_path, post({"note": value}))
    assert step["ask"] == f"POST /save {json.dumps({'note': value})}"


def test_a_slash_in_a_secret_does_not_split_its_path(tmp_path):
    target = "/hooks/Zk3vQ9%2FxLm2Pw%2BaB7r==/run"
    (step,) = written(tmp_path, post({}, target=target))
    assert sent(step, tmp_path).target.replace("%3D", "=") == target


def test_a_random_piece_of_a_longer_value_is_captured(tmp_path):
    shown = page(f"<p>Your reference is {KEY}</p>")
    first, second = written(tmp_path, shown, post({"text": f"About {KEY}, please", KEY: 1}))
    assert "env:" not in second["ask"]
    assert not leaked(KEY, f"{first} {second}")
    assert len(first["capture"]) == 1


def test_a_capture_does_not_name_a_random_key(tmp_path):
    made = post({}, target="/grants")
    made.response = Response(200, json.dumps({KEY: {"id": ID}}).encode(), "application/json")
    first, second = written(tmp_path, made, post({"grant": ID}))
    assert first["capture"].keys() == {"grant"}
    assert not leaked(KEY, f"{first} {second}")


def test_an_upload_with_a_random_value_is_private(tmp_path):
    written(tmp_path, PLACES[3](("keys.csv", f"ada,{KEY}")))
    assert (tmp_path / "uploads/.gitignore").read_text() == "/1-keys.csv\n"


def test_ids_of_the_client_need_no_variables(tmp_path, capsys):
    order = post({"id": ID, "mail": "ada-8f3a9c2b71@example.com"})
    order.headers["idempotency-key"] = KEY
    first, second = written(tmp_path, order, post({}, target=f"/orders/{ID}/pay"), stores=False)
    request = sent(first, tmp_path)
    body = json.loads(request.body)
    assert re.fullmatch("[0-9a-f]{32}", request.headers["idempotency-key"])
    assert re.fullmatch(r"ada-[0-9a-f]{10}@example\.com", body["mail"])
    assert len(body["id"]) == len(ID)
    assert sent(second, tmp_path).target == f"/orders/{body['id']}/pay"
    assert "made-up ids replace the variables that are not set" in capsys.readouterr().err


def test_missing_credentials_are_named_in_one_line(tmp_path):
    request = post({"api_key": ID}, target=f"/hooks/{KEY}")
    request.headers["x-access"] = KEY[::-1]
    (step,) = written(tmp_path, request, stores=False)
    names = "POLYARCH_HOOKS, POLYARCH_API_KEY, POLYARCH_X_ACCESS"
    with pytest.raises(ValueError, match=f"^a request needs the variables {names}: set them, or add them to"):
        sent(step, tmp_path)


def test_an_id_that_is_read_first_is_not_made_up(tmp_path):
    steps = written(tmp_path, page("", f"/products/{ID}"), post({"product": ID}), stores=False)
    with pytest.raises(ValueError, match="needs the variable POLYARCH_PRODUCTS:"):
        sent(steps[1], tmp_path)


def test_a_percent_encoded_variable_of_an_earlier_release_is_sent(tmp_path):
    store({"POLYARCH_URLENCODED_PASSWORD": "marmot%E4%26"}, tmp_path)
    step = {"ask": "POST /login password={env:POLYARCH_URLENCODED_PASSWORD}"}
    assert sent(step, tmp_path).body == b"password=marmot%E4%26"


@pytest.mark.parametrize("password", ["sunflower", "test", "frog", "correct horse"])
def test_a_weak_password_is_replaced_wherever_it_is_sent_again(tmp_path, password):
    def later():
        return post({"note": f"it is {password}"}, target=f"/doors/{password.replace(' ', '%20')}")

    steps = written(tmp_path, post({"password": password}), later())
    assert password[:4] not in str(steps)
    assert content(sent(steps[1], tmp_path)) == content(later())


def test_a_password_that_is_the_name_of_a_user_and_a_page_is_not_given_away(tmp_path):
    login = post({"user": "admin", "password": "admin"}, target="/login")
    steps = written(tmp_path, login, post({}, target="/admin/users"))
    assert [step["ask"] for step in steps] == [
        'POST /login {"user": "admin", "password": "{env:POLYARCH_PASSWORD}"}',
        "POST /admin/users {}",
    ]
    said = "POST /admin/users: SET door:admin"
    assert redacted(said) == "POST /admin/users: SET door:***"
    redaction._known = KnownSecrets()
    secrets_for([str(steps)], tmp_path)
    assert redacted(said) == "POST /admin/users: SET door:***"


def test_a_replay_masks_the_password_of_basic_authentication(tmp_path):
    (step,) = written(tmp_path, with_header("authorization", basic("ada:sunflower")))
    redaction._known = KnownSecrets()
    sent(step, tmp_path)
    assert redacted_log("ada has logged in with sunflower") == "ada has logged in with ***"


def test_thousands_of_ids_get_their_own_variables(tmp_path):
    dice = random.Random(0)
    ids = [dice.randbytes(16).hex() for _ in range(3000)]
    (step,) = written(tmp_path, post({"ids": ids}))
    assert json.loads(sent(step, tmp_path).body) == {"ids": ids}
    assert redacted_log(" ".join(ids)).split() == ["***"] * len(ids)


def test_a_random_value_in_a_message_to_a_broker_is_not_written(tmp_path):
    commands = [["XADD", "grants", "*", {"grant": KEY}], ["LPUSH", f"inbox:{ID}", json.dumps({"a": KEY})]]
    message = Exchange("REDIS", "/xadd/grants", {}, json.dumps(commands).encode(), Response(200), "store")
    (step,) = written(tmp_path, message)
    assert not leaked(KEY, str(step)) + leaked(ID, str(step))
    assert json.loads(sent(step, tmp_path).body) == commands
