"""Order services that each have one bug between two calls.  With SOUND=1 they are their correct twins.

    python app.py web|bank|worker

POST /BUG/NAME places an order with that bug.  The worker serves the queues of all of them.
"""

import contextlib
import os
import socket
import socketserver
import sys
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler

SOUND = bool(os.environ.get("SOUND"))


def redis(*commands):
    """Send commands on a new connection, and return the last reply."""
    with socket.create_connection(("redis", 6379), 3) as server, server.makefile("rb") as replies:
        every = [command.split() for command in commands]
        server.sendall(
            "".join(f"*{len(c)}\r\n" + "".join(f"${len(w)}\r\n{w}\r\n" for w in c) for c in every).encode()
        )
        return [reply(replies) for _ in commands][-1]


def reply(replies):
    line = replies.readline().decode().strip()
    if not line or line[0] == "-":
        raise OSError(line)
    if line[1:] == "-1":
        return None
    if line[0] == "*":
        return [reply(replies) for _ in range(int(line[1:]))]
    return replies.readline().decode().strip() if line[0] == "$" else line[1:]


def retried(action, errors=OSError):
    with contextlib.suppress(errors):
        return action()
    return action()


def charge(name):
    urllib.request.urlopen(f"http://bank:8000/charges/{name}", b"", timeout=2).close()


def charges(name):
    redis(f"{'SET' if SOUND else 'INCRBY'} charged:{name} 5")


def swallowed_error(name):
    with contextlib.suppress(() if SOUND else OSError):
        redis(f"SADD notes {name}")


def charge_after_lost_reply(name):
    retried(lambda: charge(name), ConnectionError)


def charge_after_timeout(name):
    retried(lambda: charge(name), TimeoutError)


def retried_counter(name):
    retried(lambda: redis(f"HSET credits {name} 5" if SOUND else "INCRBY credit 5"))


def by_method(method):
    if method == "wallet":
        retried_counter(method)
    else:
        redis("INCR cards")


def after_the_answer(name):
    threading.Timer(1.2, retried_counter, [name]).start()


def two_commits(name):
    writes = "DECRBY account:ada 5", "INCRBY account:bob 5"
    for commands in [("MULTI", *writes, "EXEC")] if SOUND else zip(writes):
        redis(*commands)


def commit_then_publish(name):
    writes = f"SET order:{name} pending", f"LPUSH shipments {name}"
    for commands in [("MULTI", *writes, "EXEC")] if SOUND else zip(writes):
        redis(*commands)


ONE_AT_A_TIME = threading.Lock()


def lock_without_expiry(name):
    with ONE_AT_A_TIME:
        if not redis(f"SET lock {name} NX" + " EX 2" * SOUND):
            raise OSError("locked")
        try:
            redis(f"SADD seats {name}")
        finally:
            retried(lambda: redis("DEL lock"))


def lock_for_a_day(name):
    with ONE_AT_A_TIME:
        if not redis(f"SET lock {name} NX EX 86400"):
            raise OSError("locked")
        redis(f"SADD seats {name}")
        redis("DEL lock")


def redelivery(name):
    redis(f"LPUSH mails {name}")


def ack_before_work(name):
    redis(f"LPUSH reports {name}")


def notify(name):
    redis(f"SADD members {name}")
    with contextlib.suppress(OSError):
        redis(f"PUBLISH joined {name}")


def notify_again(name):
    redis(f"SADD members {name}")
    retried(lambda: redis(f"PUBLISH joined {name}"))


def ticket(name):
    redis("DECR stock")
    redis(f"SET ticket:{name} sold EX 86400")
    if os.path.exists("revenue"):
        redis("INCRBY revenue 5")


def second_write(name):
    retried(lambda: redis(f"SADD debits {name}"))
    redis(f"SADD receipts {name}")


def uncaught(name):
    try:
        redis(f"SADD members {name}")
    except OSError:  # as Node.js does
        print("Error: read ECONNRESET\n  at TCP (node:1) {\n  fatal: true\n}\nNode.js v20", flush=True)
        os._exit(1)


def consume(queue, *steps):
    while True:
        try:
            if name := redis(f"LINDEX {queue}:taken 0") or redis(f"BRPOPLPUSH {queue} {queue}:taken 1"):
                for step in steps:
                    redis(step.format(name=name, ack=f"LREM {queue}:taken 0 {name}"))
        except OSError:
            time.sleep(0.1)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(200 if redis(f"GET {self.path[1:].replace('/', ':')}") else 404)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_POST(self):
        _, bug, name = self.path.split("/")
        try:
            globals()[bug](name)
            self.send_response_only(200)
        except OSError:
            self.send_response_only(500)
        self.send_header("Content-Length", "0")
        self.end_headers()


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, request_queue_size = True, 128


if sys.argv[1] == "web" and os.path.exists("erase"):
    redis("FLUSHALL")
if sys.argv[1] != "worker":
    Server(("", 8000), Handler).serve_forever()
for arguments in (
    ("shipments", "SET order:{name} shipped", "{ack}"),
    ("mails", "SET sent:{name} 1" if SOUND else "INCR sent:{name}", "{ack}"),
    ("reports", *("SADD written {name}", "{ack}")[:: 1 if SOUND else -1]),
):
    threading.Thread(target=consume, args=arguments).start()
