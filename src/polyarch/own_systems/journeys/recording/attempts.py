"""Compares the answer to a drafted step with the recorded one."""

from __future__ import annotations

from polyarch.core import Response
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.requests.sending.logins import LOGIN
from polyarch.own_systems.requests.shapes import shape_of
from polyarch.own_systems.requests.statuses import place_of, words_of


def difference(recorded: Exchange, response: Response) -> str:
    """How an answer, with the headers from before its redirects, differs from the recorded one."""
    status, words = response.status, words_of(response.body[:20_000].decode(errors="replace"))[:120]
    if not status:
        return "gets no answer"
    if status >= 400:
        return "" if status == recorded.response.status else f"gets {status}: {words}"
    if (shape := shape_of(response)).is_error and not shape_of(recorded.page).is_error:
        return f"gets an error: {words_of(shape.trouble)}"
    was, now = (place_of(one.headers.get("location", "")) for one in (recorded.response, response))
    if now and LOGIN.search(now) and not LOGIN.search(was):
        return f"is redirected to {now}"
    if not recorded.writes or recorded.response.status in (307, 308):
        return ""
    if was and not now:
        return f"is not redirected to {was}, but gets {status}: {words}"
    before, after = was.split("/"), now.split("/")
    is_elsewhere = len(before) != len(after) or any(
        a != b and "N" not in (a, b) for a, b in zip(before, after[:-1])
    )
    is_back = now != was and now.rstrip("/") == place_of(recorded.path).rstrip("/")
    return f"is redirected to {now}" if is_elsewhere or is_back else ""
