"""A damaged file is read, or refused with a ``ValueError`` that names it.  The same seeds every time;
``POLYARCH_EXPLORE=1`` tries twenty times as many."""

import json
import os
import random
import re

import msgspec
import pytest

from polyarch.core import Random
from polyarch.own_systems.requests.formats.sources import requests

TRIES = 2400 if os.environ.get("POLYARCH_EXPLORE") else 120
ODD = [
    *"[]{}()\"'\\#$&*!|<>:,=-/. \t\n\0é²", "${", "${A:-", "null", "true", "-1", "0", "1e999",
    "9" * 5000, "[]",
    "{}", "[1]", "[[]]", "{a: b}", '{"a": 1}', '""', "!reset ", "!override ", "..", "<<", "[" * 2000,
]  # fmt: skip
COMPOSE = """name: shop
include: [{path: [part.yaml], env_file: .env}]
services:
  db: &db
    image: mariadb
    environment: {MYSQL_PASSWORD_FILE: /run/secrets/word, B: "${B:-1}"}
    secrets: [word]
    configs: [{source: site, target: /a}]
    healthcheck: {test: [CMD, node], interval: 1s, start_period: 2s}
    networks: {a: {aliases: [b], ipv4_address: 10.0.0.2}}
  web:
    build: {context: ., target: last, args: [A=1]}
    command: node a.js
    working_dir: /app
    ports: ["80:80", {target: 81}]
    env_file: [{path: .env, required: false}]
    volumes: [".:/app:ro", {type: volume, source: data, target: /data}]
    depends_on: {db: {condition: service_healthy}}
    deploy: {replicas: 2, restart_policy: {condition: on-failure}}
  more: {extends: {file: part.yaml, service: part}, links: [db], tmpfs: /a, profiles: [x], restart: always}
secrets: {word: {environment: A}}
configs: {site: {file: Procfile}}
volumes: {data: {external: true}}
"""
SCHEMA = {
    "allOf": [{"$ref": "#/s"}], "required": ["a", "b"],
    "properties": {"a": {"type": "array", "minItems": 2,
                         "items": {"type": "number", "maximum": 5, "multipleOf": 2}},
                   "b": {"oneOf": [{"pattern": "^a[b-c]+$", "minLength": 3}, {"enum": ["x"]}]}},
}  # fmt: skip
OPERATION = {
    "parameters": [{"name": "id", "in": "path", "schema": {"type": "string", "format": "uuid"}}],
    "requestBody": {"content": {"application/json": {"schema": SCHEMA}}},
}
OPENAPI = json.dumps(
    {"servers": [{"url": "/v1"}], "paths": {"/a/{id}": {"post": OPERATION}}, "s": {"type": "object"}}
)
REQUEST = {
    "method": "POST",
    "url": "http://a/b",
    "headers": [{"name": "a", "value": "b"}],
    "postData": {"text": "x"},
}
FILES = {
    "compose.yaml": COMPOSE,
    ".env": "A=1\nexport B=\"${A:-x} \\n\" # note\nC='a\nb'\nD\n",
    "Dockerfile": 'ARG V=1\nFROM node:${V} AS last\nENV A="b ${V%x}" \\\n C=d\nWORKDIR /app\n'
    "COPY --chown=a . .\n"
    "COPY <<EOF /b\n$A\nEOF\nEXPOSE 80\nRUN mkdir /c\n"
    'HEALTHCHECK --interval=1s CMD node\nCMD ["node", "a"]\n',
    ".dockerignore": "**/*.log\n!a.log\n[a-c]?\n",
    "Procfile": "web: node 'a b' --port $PORT # note\nrelease: node b.js\n",
    "api.json": OPENAPI,
    "api.yaml": OPENAPI,
    "visit.har": json.dumps({"log": {"entries": [{"request": REQUEST}]}}),
    "access.log": 'h - - [04/Mar/2025:10:00:00 +0000] "GET /a/1 HTTP/1.1" 200 5\n'
    '{"ts": 1.5, "request": {"method": "GET", "uri": "/a/2"}, "status": 200}\n',
    "ask.txt": "70% GET /a/{1-5}?q={a,b} -H 'A: {word}'\nPOST /b {\"id\": {unique}}\n",
}
SYSTEM = ("compose.yaml", ".env", "Dockerfile", ".dockerignore", "Procfile")


def damaged(text, seed):
    """The text, in which a few words or bracketed values were replaced, added or removed."""
    chance = random.Random(seed)
    words = re.findall(chance.choice([r"", r"\[[^][]*\]|\{[^{}]*\}|"]) + r'"\w*"|[\w.]+|.', text, re.S)
    for _ in range(chance.randint(1, 2)):
        values = [at for at, word in enumerate(words) if len(word) > 1]
        at = chance.choice(values) if chance.random() < 0.7 else chance.randrange(len(words))
        words[at : at + (chance.random() < 0.8)] = [
            chance.choice(chance.choice([ODD, [words[i] for i in values]]))
        ]
    return "".join(words)


@pytest.mark.slow
@pytest.mark.parametrize("name", FILES)
def test_a_damaged_file_is_read_or_refused(project, name):
    for other, text in {**FILES, "part.yaml": "services: {part: {command: node}}"}.items():
        project.file(other, text)
    understood = 0
    for seed in range(TRIES):
        text = damaged(FILES[name], seed)
        project.file(name, text)
        try:
            try:
                if name in SYSTEM:
                    msgspec.json.encode(project.read(name=name if name == "Procfile" else "compose.yaml"))
                else:
                    assert all(one.concrete(Random(0), "load") for one in requests(name, project.folder, []))
                understood += 1
            except ValueError as error:
                assert str(project.folder) in str(error)  # noqa: PT017
        except Exception as error:
            error.add_note(f"seed {seed}: {text[:1500]!r}")
            raise
    assert understood > TRIES / 50
