"""One site with a route for each situation."""

import uuid

from kit import redis, serve


def answer(method, path, headers):
    _, kind, key = f"{path}/".split("/")[:3]
    if kind == "count":
        return 200, redis("INCR", "sold")
    if kind == "jobs":
        if method == "POST":
            return 202, redis("LPUSH", "jobs", key)
        return (200, key) if redis("GET", f"done:{key}") else (404, "not yet")
    if kind == "enter":
        redis("SET", f"session:{(ticket := uuid.uuid4().hex)}", 1)
        return 200, "welcome", ("set-cookie", f"ticket={ticket}; Path=/")
    if kind == "shelf":
        known = redis("GET", f"session:{headers.get('cookie', '').partition('=')[2]}")
        return (200, "your shelf") if known else (302, "", ("location", "/enter"))
    if kind == "notes":
        master = redis("SENTINEL", "get-master-addr-by-name", "main", at=("sentinel", 26379))
        if method == "POST":
            return 201, redis("SET", key, 1, at=(master[0], int(master[1])))
        return (200, key) if redis("GET", key, at=(master[0], int(master[1]))) else (404, "no such note")
    return (404, "not found") if kind else (200, "welcome")


serve(answer)
