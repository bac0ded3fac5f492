"""Orders are persistent and acknowledged, and their consumer reconnects.  None of that holds for mails."""

import contextlib
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pika


@contextlib.contextmanager
def broker():
    with pika.BlockingConnection(pika.URLParameters(os.environ["BROKER"])) as connection:
        channel = connection.channel()
        for queue in "orders", "mails":
            channel.queue_declare(queue, durable=True)
        yield channel


class Page(BaseHTTPRequestHandler):
    def do_POST(self):
        with broker() as channel:
            channel.confirm_delivery()
            channel.basic_publish("", "orders", b"tea", pika.BasicProperties(delivery_mode=2))
            channel.basic_publish("", "mails", b"thank you")
        self.send_response_only(202)
        self.send_header("Content-Length", "0")
        self.end_headers()


if not sys.argv[1:]:
    ThreadingHTTPServer(("", 8000), Page).serve_forever()
careful = sys.argv[1] == "orders"
while True:
    with contextlib.suppress(pika.exceptions.AMQPError, OSError), broker() as channel:
        for delivery, _, _ in channel.consume(sys.argv[1], auto_ack=not careful):
            if careful:
                channel.basic_ack(delivery.delivery_tag)
    time.sleep(0.5 if careful else 3600)
