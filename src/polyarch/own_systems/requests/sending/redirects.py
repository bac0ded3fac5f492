"""Where a redirect leads, as long as that is within the system."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from urllib.parse import urljoin, urlsplit

from polyarch.core import Response
from polyarch.own_systems.requests.sending.sessions import Sent
from polyarch.own_systems.requests.templates import PORT, SCHEME

REDIRECTS = (301, 302, 303, 307, 308)
_HERE = ("localhost", "127.0.0.1", "0.0.0.0", "::1")


def redirected(
    sent: Sent, response: Response, ports: Mapping[str, Collection[int]]
) -> tuple[Sent, bool] | None:
    """The request that follows, and whether it is the same one at another address: with HTTPS, or with a
    final slash.  None if there is none within the system.  ``ports``: those of each service."""
    status, location = response.status, response.headers.get("location")
    if status not in REDIRECTS or not location:
        return None
    try:
        to = urlsplit(urljoin(sent.target, location))
        host, port = to.hostname, to.port
    except ValueError:
        return None
    if to.scheme not in ("", "http", "https"):
        return None
    path, headers, service = sent.target.partition("?")[0], dict(sent.headers), sent.service
    is_upgrade = to.scheme == "https" and headers.get(SCHEME) != "https"
    is_same = to.path.rstrip("/") == path.rstrip("/") and (is_upgrade or to.path != path)
    if host and host in ports:
        service = host
    elif host in _HERE or host == headers.get("host", "").partition(":")[0]:
        service = next((name for name in (service, *ports) if port in ports[name]), service)
    elif host and is_upgrade and is_same and any(one % 1000 == 443 for one in ports[service]):
        headers["host"] = host  # the front calls itself by its name in production
    elif host:
        return None
    if host:
        headers |= {SCHEME: to.scheme or headers.get(SCHEME, "http"), PORT: str(port or 0)}
    if service != sent.service:
        headers.pop("authorization", None)
    target = "/" + to.path.removeprefix("/") + (f"?{to.query}" if to.query else "")
    following = sent._replace(target=target, headers=headers, service=service)
    if status in (307, 308) or sent.method in ("GET", "HEAD") or (is_same and status == 301):
        return following, is_same
    headers.pop("content-type", None)
    return following._replace(method="GET", body="", form=()), False
