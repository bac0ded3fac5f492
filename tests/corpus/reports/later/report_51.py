"""A demonstration API should only pretend to write, but keeps what visitors send and shows it to everybody.

Assumed: the data is in memory, and after a change in its library, requests no longer work on a copy.
"""

import kit
from kit import FIXED, route

REPORT = kit.Report(51, "https://github.com/typicode/jsonplaceholder/issues/30", needs="neither", at="/users")
EXAMPLES = [{"id": 1, "name": "Ada"}, {"id": 2, "name": "Bob"}]


def users():
    shared = kit.MEMORY.setdefault("users", list(EXAMPLES))
    return list(shared) if FIXED else shared


@route("GET /users")
def index():
    return {"users": users()}


@route("GET /users/*")
def show(number):
    return next((user for user in users() if user["id"] == number), 404)


@route("POST /users")
def create(name):
    known = users()
    user = {"id": len(known) + 1, "name": name}
    known.append(user)
    return user


def journey(ask):
    ask("GET /users")
    ask("GET /users/1")
    ask("POST /users", name="Cleo")


def is_right(sent):
    return users() == EXAMPLES
