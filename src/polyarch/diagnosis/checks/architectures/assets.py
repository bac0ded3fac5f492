"""A browser may get a page from one instance, and its scripts and style sheets from another."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import urljoin, urlsplit

from polyarch.core import Response
from polyarch.diagnosis.copy.scenario import Fetch, Outcome, Steps
from polyarch.own_systems.requests.markup import tags_of

CAUSE = "missing-asset"
_HERE = re.compile(r"((localhost|127\.0\.0\.1)(:\d+)?)?")
_LOADED = {"stylesheet", "modulepreload"}
"""The values of a link's ``rel`` without which a page is broken."""


class Missing(NamedTuple):
    """A file that only the page's own instance serves."""

    page: Outcome
    path: str
    response: Response

    @property
    def clause(self) -> str:
        """``answers 404``"""
        if self.response.status == 200:
            return "answers with a page"
        return f"answers {self.response.status}" if self.response.status else "gives no answer"


def assets_of(page: Outcome) -> list[str]:
    """The targets of those that the application itself serves."""
    if page.response.status != 200 or "html" not in page.response.content_type:
        return []
    base, found = page.sent.target, []
    for tag in tags_of(page.response.body):
        is_loaded = tag.name == "link" and _LOADED & {*tag.get("rel").lower().split()}
        try:
            if tag.name == "base":
                base = urljoin(base, tag.get("href"))
            elif link := tag.get("src") if tag.name == "script" else tag.get("href") if is_loaded else "":
                found.append(urlsplit(urljoin(base, link.strip())))
        except ValueError:
            continue
    own = (url for url in found if url.path[:1] == "/" and _HERE.fullmatch(url.netloc))
    return [f"{url.path}?{url.query}".rstrip("?") for url in own]


def missing_asset(pages: Iterable[Outcome], own: int, other: int) -> Steps[Missing | None]:
    """``pages``: answers of the instance ``own``.  Both instances must be running."""
    tried: set[str] = set()
    for page in pages:
        for target in (target for target in assets_of(page) if target not in tried):
            tried.add(target)
            for _ in range(2):
                response = yield from Fetch(page, target, other)
                if _is_served(response) or not _is_served((yield from Fetch(page, target, own))):
                    break
            else:
                return Missing(page, target.partition("?")[0], response)
    return None


def _is_served(response: Response) -> bool:
    """An application with routes in the browser answers every unknown path with its page."""
    return 300 <= response.status < 400 or (response.status == 200 and "html" not in response.content_type)
