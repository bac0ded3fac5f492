"""Follows the cookies that assets renew.  Flask, for one, signs its session anew with every image.

Assets are not sent again, so a value that only one of them has set gets no substitute of its own."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from polyarch.own_systems.requests.cookies import cookies_in, name_and_value


class Renewals:
    """The values that assets have given to cookies so far."""

    def __init__(self) -> None:
        self._origins: dict[tuple[str, str], str] = {}
        """By name and value, the value that the cookie had before the first of these assets."""

    def note(self, headers: Mapping[str, str], cookies: Iterable[str]) -> None:
        """Take in the headers of an asset's request, and the ``Set-Cookie`` lines of its answer."""
        sent = dict(cookies_in(headers.get("cookie", "")))
        for name, value in map(name_and_value, cookies):
            if name in sent and sent[name] != value:
                self._origins[name, value] = self._origins.get((name, sent[name]), sent[name])

    def in_request(self, headers: Mapping[str, str]) -> dict[str, str]:
        """For each value of its cookies that assets have set, the value that they have replaced."""
        renewed = (cookie for cookie in cookies_in(headers.get("cookie", "")) if cookie in self._origins)
        return {value: self._origins[name, value] for name, value in renewed}
