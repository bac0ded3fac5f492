"""Bugs that need time, one for each SCENE.  SOUND repairs it."""

import contextlib
import http.server
import os
import socket
import threading
import time

SCENE, SOUND = os.environ["SCENE"], bool(os.environ.get("SOUND"))
DAY = 86400
ORDER = threading.Lock()


def redis(*words):
    with socket.create_connection(("redis", 6379)) as line, line.makefile("rb") as answer:
        line.sendall((f"*{len(words)}\r\n" + "".join(f"${len(str(w))}\r\n{w}\r\n" for w in words)).encode())
        head = answer.readline().decode().strip()
        if not head:
            raise ConnectionError
        return None if head == "$-1" else answer.readline().decode().strip() if head[0] == "$" else head[1:]


def every(seconds, work):
    def run():
        while True:
            time.sleep(seconds() if callable(seconds) else seconds)
            try:
                work()
            except OSError as error:
                print(error, flush=True)

    threading.Thread(target=run, daemon=True).start()


def count_an_hour():
    for _ in range(3600):
        time.sleep(1)
    return 0


def behind_ticks(seconds):
    """An event loop shows only its next tick."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        time.sleep(0.5)
    return 0


def is_older(key, seconds):
    return time.time() - float(redis("GET", key) or "inf") > seconds


def take_the_fee():
    if not SOUND or redis("SET", "lock", 1, "NX", "EX", 50):
        redis("DECRBY", "balance", 5)


def cancel_if_unpaid():
    with ORDER if SOUND or SCENE != "overlap" else contextlib.nullcontext():
        if is_older("placed", 1200) and redis("HGET", "order", "state") == "new":
            redis("HSET", "order", "state", "cancelled")


def ship():
    if redis("HGET", "order", "state") == "paid" and not redis("GET", "shipped"):
        if SOUND:
            redis("MSET", "shipped", "yes", "parcels", 1)
        else:
            redis("INCR", "parcels")
            redis("SET", "shipped", "yes")


def refund():
    if is_older("placed", 1200) and not redis("GET", "refunded"):
        if SOUND:
            redis("MSET", "refunded", "yes", "credit", 30)
        else:
            redis("INCRBY", "credit", 30)
            redis("SET", "refunded", "yes")


def invoice():
    if is_older("placed", 1200) and not redis("GET", "invoiced") and redis("SET", "lease", 1, "NX", "EX", 60):
        redis("SADD" if SOUND else "RPUSH", "invoices", "order")
        redis("SET", "invoiced", "yes")


def until_the_night():
    """The night is six hours after the full hour in which the order was placed."""
    while not (placed := redis("GET", "placed")):
        time.sleep(1)
    night = (float(placed) // 3600 + 6) * 3600
    if SOUND and time.time() > night and not redis("GET", "report"):
        return 1
    return (night - time.time()) % DAY


def until_the_month_is_over():
    while not (placed := redis("GET", "placed")):
        time.sleep(1)
    return max(float(placed) + 30 * DAY - time.time(), 60)


def serve(line):
    if line == "POST /order":
        redis("HSET", "order", "state", "new")
        redis("SET", "placed", time.time())
        if SCENE == "reservation":
            redis("SET", "seat", "a", "EX", 900)
    elif line == "POST /payment":
        if SCENE == "reservation" and not redis("GET", "seat"):
            return 410 if SOUND else 500
        with ORDER:
            if (SOUND or SCENE == "overlap") and redis("HGET", "order", "state") == "cancelled":
                return 409
            redis("HSET", "order", "state", "paid")
    elif line == "GET /me":
        return 200 if float(redis("GET", "placed")) <= time.time() + 60 * SOUND else 401
    elif line.startswith("PUT /name/"):
        version = int(redis("INCR", "versions")) if SOUND else time.time()
        if version > float(redis("GET", "version") or 0):
            redis("MSET", "version", version, "name", line.rpartition("/")[2])
    return 200


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            status = serve(f"{self.command} {self.path}")
        except OSError:
            status = 503
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_POST = do_PUT = do_GET


TIMERS = {
    "fee": (60, take_the_fee),
    "counted": (count_an_hour, take_the_fee),
    "weekly": (lambda: behind_ticks(7 * DAY), take_the_fee),
    "monthly": (until_the_month_is_over, refund),
    "payment": (2, cancel_if_unpaid),
    "overlap": (30, cancel_if_unpaid),
    "crash": (3600, lambda: SOUND or os.abort()),
    "poller": (2, ship),
    "refund": (30, refund),
    "lease": (30, invoice),
    "night": (until_the_night, lambda: redis("SET", "report", "written")),
}
if SCENE in TIMERS:
    every(*TIMERS[SCENE])
http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
