"""Saves a note in the store that STORE names, and tries again after a failure.

POST /careless gives each attempt a new id, so a lost reply saves the note twice.  POST /careful does not.
"""

import hashlib
import hmac
import json
import os
import socket
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, Request, build_opener

STORE, URL = os.environ["STORE"], os.environ["STORE_URL"]
NOTE = {"text": "Buy milk"}


def call(method, path, value=None, headers=()):
    body = None if value is None else json.dumps(value).encode()
    request = Request(URL + path, body, {"content-type": "application/json", **dict(headers)}, method=method)
    with build_opener(ProxyHandler({})).open(request, timeout=1) as answer:
        return answer.read()


def signed(method, path):
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {"host": urlsplit(URL).netloc, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
    lines, names = "".join(f"{name}:{value}\n" for name, value in headers.items()), ";".join(headers)
    digest = hashlib.sha256(f"{method}\n{path}\n\n{lines}\n{names}\nUNSIGNED-PAYLOAD".encode()).hexdigest()
    scope, key = f"{now[:8]}/us-east-1/s3/aws4_request", b"AWS4minioadmin"
    for part in *scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{digest}":
        key = hmac.digest(key, part.encode(), "sha256")
    login = f"Credential=minioadmin/{scope}, SignedHeaders={names}, Signature={key.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {login}"}


def redis(*words):
    address = urlsplit(URL)
    with socket.create_connection((address.hostname, address.port), timeout=1) as server:
        parts = "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        server.sendall(f"*{len(words)}\r\n{parts}".encode())
        if not server.recv(100):
            raise ConnectionError


def save(name):
    if STORE == "meilisearch":
        call("POST", "/indexes/notes/documents", [{"id": name, **NOTE}], {"authorization": "Bearer key-1"})
    elif STORE == "opensearch":
        call("PUT", f"/notes/_doc/{name}", NOTE)
    elif STORE == "minio":
        call("PUT", f"/notes/{name}.json", NOTE, signed("PUT", f"/notes/{name}.json"))
    elif STORE == "redis":
        redis("SADD", "notes", name)
    elif STORE == "uploads":
        os.makedirs("/srv/uploads", exist_ok=True)
        with open(f"/srv/uploads/{name}.txt", "w") as file:
            file.write(NOTE["text"])
        redis("SET", "has-uploads", "yes")
    else:
        call("POST", "/notes", NOTE, {"idempotency-key": name})


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        name = uuid.uuid4().hex
        for _ in range(2):
            try:
                save(name if self.path == "/careful" else uuid.uuid4().hex)
            except OSError:
                continue
            return self.answer(201, b"saved")
        return self.answer(503, b"try again")

    def do_GET(self):
        self.answer(200, call("GET", "/notes") if STORE == "ledger" and self.path == "/notes" else b"up")

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def prepare():
    if STORE == "minio":
        call("PUT", "/notes", headers=signed("PUT", "/notes"))
    elif STORE == "opensearch":
        call("PUT", "/notes", {"mappings": {"properties": {"text": {"type": "text"}}}})


while True:
    try:
        prepare()
        break
    except OSError as error:
        if isinstance(error, HTTPError) and error.code in (400, 409):  # it exists already
            break
        time.sleep(0.2)
ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
