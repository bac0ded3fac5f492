"""Collections are sent as Postman sends them, and their keys stay secret."""

import json

import pytest

from polyarch.core import Random
from polyarch.core.redaction import redacted
from polyarch.own_systems.requests.formats.sources import requests
from polyarch.own_systems.requests.job import Requests


def read(folder, collection, environment=None, name="local.json"):
    (folder / "c.json").write_text(json.dumps(collection))
    lines = ["c.json"]
    if environment:
        (folder / name).write_text(json.dumps({"values": environment}))
        lines += [name] if name == "local.json" else []
    return [step for script in Requests().scripts_for(lines, folder) for step in script.steps]


def post(raw):
    return {"request": {"method": "POST", "url": "/p", "body": {"mode": "raw", "raw": raw}}}


@pytest.mark.parametrize("name", ["local.json", "dev.postman_environment.json"])
def test_keys_are_sent_but_never_shown(tmp_path, name):
    collection = {
        "auth": {"type": "apikey", "apikey": {"key": "appid", "value": "madeup", "in": "query"}},
        "variable": [{"key": "apiKey", "value": "Madeup one/1"}, {"key": "city", "value": "Nowhere"}],
        "item": [{"request": "/{{city}}/{{apiKey}}/{{tenant}}"}],
    }
    environment = [
        {"key": "tenant", "value": "Madeup-two", "type": "secret"},
        {"key": "city", "value": "Lisbon"},
        {"key": "city", "value": "Off", "enabled": False},
    ]
    (step,) = read(tmp_path, collection, environment, name)
    assert step.request.target == "/Lisbon/Madeup%20one/1/Madeup-two?appid=madeup"
    assert redacted(step.request.target) == "/Lisbon/***/***?***"


@pytest.mark.parametrize("variables", [[], [{"key": "token", "value": ""}]])
def test_a_login_is_sent_without_the_token_that_it_inherits(tmp_path, variables):
    code = [
        f"{line}pm.environment.set('token', pm.response.json().{at})" for line, at in (("", "a"), ("//", "b"))
    ]
    items = [{**post("{}"), "event": [{"listen": "test", "script": {"exec": code}}]}, {"request": "/notes"}]
    auth = {"type": "bearer", "bearer": {"token": "{{token}}"}}
    login, notes = read(tmp_path, {"auth": auth, "variable": variables, "item": items})
    assert (login.request.headers, login.capture) == ({}, {"token": "json:a"})
    assert notes.request.headers == {"authorization": "Bearer {token}"}


def test_bodies_with_comments_and_dynamic_variables_are_json(tmp_path):
    raw = '{"lat": {{$randomLatitude}}, // it\'s {{unset}}\n /* a */ "url": "http://a/*b*/"}'
    (step,) = read(tmp_path, {"item": [post(raw), post("{{$randomBitcoin}}")]})
    sent = json.loads(step.request.concrete(Random(1), "").body)
    assert 0 <= sent["lat"] <= 90
    assert sent["url"] == "http://a/*b*/"
    requests("c.json", tmp_path, notes := [])
    assert "cannot make a value for {{$randomBitcoin}}" in notes[0].text
