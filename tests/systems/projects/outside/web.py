"""Charges an order at an outside host, tries that twice, and mails a receipt.  Only /sound keeps its key."""

import contextlib
import smtplib
import ssl
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import Request, urlopen

TLS = ssl.create_default_context()


def charge(key):
    request = Request(
        "https://api.pay.test/v1/charges", b"amount=5", {"Idempotency-Key": key or uuid.uuid4().hex}
    )
    urlopen(request, timeout=1, context=TLS).read()


def order(key):
    try:
        charge(key)
    except OSError:
        charge(key)
    with contextlib.suppress(OSError), smtplib.SMTP("smtp.mail.test", 587, "web", timeout=1) as link:
        link.starttls(context=TLS)
        link.sendmail("shop@shop.test", "buyer@shop.test", "Subject: Receipt")


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        try:
            order(uuid.uuid4().hex if self.path == "/sound" else "")
            self.send_response(201)
        except OSError as error:
            self.log_error("%r", error)
            self.send_response(503)
        self.send_header("Content-Length", "0")
        self.end_headers()


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
