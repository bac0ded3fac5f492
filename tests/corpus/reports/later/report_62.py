"""A forwarding server has one thread, so a quick request waits for a slow one that came before it.

Assumed: the upstream is a service of the project, and its delay is one second instead of ten.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from http.server import HTTPServer, ThreadingHTTPServer
from urllib.request import urlopen

import kit
from kit import FIXED, route

REPORT = kit.Report(
    62, "https://github.com/socratescli/ynm3k/issues/2", needs="overlap", at="GET /(fast|slow)"
)
Server = ThreadingHTTPServer if FIXED else HTTPServer
upstream = kit.Service("upstream")


@route("GET /api/users/delay/*")
def users(seconds):
    time.sleep(seconds)
    return {"users": ["Ada", "Bob"]}


@route("GET /fast")
def fast():
    return upstream("GET /api/users/delay/0")


@route("GET /slow")
def slow():
    return upstream("GET /api/users/delay/1")


def main():
    kit.serve(server=Server)


def journey(ask):
    ask("GET /fast")
    ask("GET /slow")


def clash(trial):
    with kit.serving(Server) as address, ThreadPoolExecutor() as pool:
        pool.submit(lambda: urlopen(f"{address}/slow").close())
        time.sleep(0.2)
        began = time.monotonic()
        urlopen(f"{address}/fast").close()
        return time.monotonic() - began < 0.5


def is_right(sent):
    return fast() == {"users": ["Ada", "Bob"]}
