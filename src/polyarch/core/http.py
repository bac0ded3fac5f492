"""HTTP as a message: ``http(request) -> response``.

A node that speaks HTTP handles one message, ``http``.  In a simulation it is an ordinary message of realistic
size; on a live runtime it *is* HTTP/1.1 on a socket, so that curl, a browser, Caddy and Polyarch's own
switch can all call the same node.  ``Web`` maps requests to the node's other methods:

    class Front(Web):
        @get("/products/{product_id}")
        async def product(self, product_id: int) -> Product: ...

        @post("/orders")                       # the fields of the JSON body are the arguments
        async def order(self, order_id: str, lines: tuple[Line, ...]) -> Receipt: ...

    Over(Front, self.at(address)).product(17)  # the client side: the same call over HTTP

``Refused`` becomes status 409 (or 400, 404, 413, 503, depending on its code), ``Timeout`` 504 (``Broken``
502, or 500 if the node itself failed), each with the body ``{"error": code, "detail": …}``.
"""

from __future__ import annotations

import functools
import inspect
import json
from collections.abc import Callable
from typing import Any, ClassVar, TypeVar, cast
from urllib.parse import quote, unquote_to_bytes

import msgspec

from polyarch.core.errors import (
    BadArguments,
    Broken,
    Failure,
    Refused,
    UnknownMethod,
    failure_from_wire,
    of_a_copy,
)
from polyarch.core.messages import Method, _hints, rpc, schema_of
from polyarch.core.node import Node
from polyarch.core.records import Record

F = TypeVar("F", bound=Callable[..., Any])
T = TypeVar("T")

_ROUTE = "__polyarch_route__"
_JSON = "application/json"
_OBJECT = dict[str, Any]
_decode_object: Callable[[bytes], Any] = msgspec.json.Decoder(_OBJECT).decode
_UNREADABLE = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)
"""Raised for a body that is not JSON, has the wrong type, or is nested too deeply."""


class Request(Record):
    """One HTTP request."""

    method: str
    target: str
    """Path and query."""
    body: bytes = b""
    headers: dict[str, str] = {}
    """Headers that the application uses, by lower-case name."""
    client: str = ""
    """The client's host, if the runtime knows it (live ones do)."""

    def parts(self) -> tuple[list[str], dict[str, str]]:
        """The segments of the path and the fields of the query, decoded.  ``BadArguments`` if they are not
        valid UTF-8: two ids with different bytes must not become equal."""
        path, _, query = self.target.partition("?")
        segments = [*filter(None, path.split("/"))]
        if "%" in path or "\0" in path or not path.isascii():
            segments = [*map(_text, segments)]
        if not query:
            return segments, {}
        fields = (field.replace("+", " ").partition("=") for field in query.split("&") if field)
        return segments, {_text(n): _text(v) for n, _, v in fields}

    def json(self, of: type[T]) -> T:
        """The body as a value of type ``of``; ``BadArguments`` if it does not match."""
        try:
            value: T = _decode_object(self.body) if of is _OBJECT else msgspec.json.decode(self.body, type=of)
            if self.body.count(b":") > _fields(value):  # or a string contains a colon
                json.loads(self.body, object_pairs_hook=_unrepeated, parse_int=str, parse_float=str)
        except _UNREADABLE as error:
            raise BadArguments(f"the body must be a JSON object: {error}") from None
        if b"\\u0000" in self.body and _has_nul(value):
            raise BadArguments("the body contains a NUL character")
        return value

    def wire_size(self) -> int:
        """Size in bytes as HTTP/1.1, with the headers that Polyarch's client sends."""
        extra = _size_of(self.headers) if self.headers else 0
        return len(self.method) + len(self.target) + len(self.body) + extra + _REQUEST_OVERHEAD


def _size_of(headers: dict[str, str]) -> int:
    return len("".join(headers)) + len("".join(headers.values())) + 4 * len(headers)


def _quoted(value: Any) -> str:
    """A value as a part of the request target."""
    text = str(value)
    return text if text.isalnum() and text.isascii() else quote(text, safe="")


def _text(part: str) -> str:
    """A part of the request target, decoded."""
    if part.isalnum() and part.isascii():
        return part
    try:
        # Characters that were not escaped are in the text byte by byte, as in headers.
        text = unquote_to_bytes(part.encode("latin-1")).decode()
    except UnicodeError:
        raise BadArguments(f"{part[:80]!r} is not valid UTF-8") from None
    if "\0" in text:
        raise BadArguments(f"{part[:80]!r} has a NUL")
    return text


def _has_nul(value: Any) -> bool:
    if isinstance(value, dict):
        return any(map(_has_nul, (*value, *value.values())))
    return any(map(_has_nul, value)) if isinstance(value, list) else isinstance(value, str) and "\0" in value


def _fields(value: Any) -> int:
    """The number of fields of all objects in a value."""
    count, found = 0, [value]
    for part in found:
        if type(part) is dict:
            count += len(part)
            found += part.values()
        elif type(part) is list:
            found += part
    return count


def _unrepeated(pairs: list[tuple[str, Any]]) -> None:
    """Reject duplicate names: which of two values counts depends on the parser (RFC 8259, 4)."""
    seen = set()
    for name, _ in pairs:
        if name in seen:
            raise BadArguments(f"the body has the field {name[:80]!r} twice")
        seen.add(name)


class Response(Record):
    """One HTTP response."""

    status: int
    body: bytes = b""
    content_type: str = _JSON
    headers: dict[str, str] = {}
    """Further headers, by lower-case name."""
    cookies: tuple[str, ...] = ()
    """The values of its ``Set-Cookie`` lines: the one header that may be repeated and cannot be joined into
    one line (RFC 9110, 5.3)."""

    def wire_size(self) -> int:
        """Size in bytes as HTTP/1.1, with the headers that Polyarch's server sends."""
        extra = _size_of(self.headers) if self.headers else 0
        for cookie in self.cookies:
            extra += len(cookie) + len("set-cookie: \r\n")
        return len(self.body) + len(self.content_type) + extra + _RESPONSE_OVERHEAD

    def of_a_copy(self) -> Response:
        """As the answer to a request that the network has duplicated."""
        refusal = self.status >= 400 and failure_of(self)
        return failure_response(of_a_copy(refusal)) if isinstance(refusal, Refused) else self


# What the live client and server add to target, method, body and type (a test compares it with the wire).
_REQUEST_OVERHEAD = len(
    " " + " HTTP/1.1\r\nHost: 127.0.0.1:65535\r\nPolyarch-Patience: 10\r\nContent-Length: 100\r\n\r\n"
)
_RESPONSE_OVERHEAD = len("HTTP/1.1 200 OK\r\nContent-Type: \r\nContent-Length: 100\r\n\r\n")


class Http(Node):
    """A node that answers HTTP: a web front, a switch, a proxy."""

    @rpc
    async def http(self, request: Request) -> Response:
        """Answer one request."""
        raise UnknownMethod("this node does not serve HTTP")


class Route:
    """A method of a node exposed as an HTTP resource."""

    def __init__(self, verb: str, path: str) -> None:
        self.verb = verb
        self.path = path
        self.segments = [s for s in path.split("/") if s]
        self.method: Method

    def bind(self, method: Method) -> None:
        """Determine once where each parameter is: in the path, the query or the body."""
        self.method = method
        self.in_path = {s[1:-1] for s in self.segments if s.startswith("{")}
        names = [p.name for p in method.parameters]
        unknown = self.in_path - set(names)
        if unknown:
            raise TypeError(f"{self.path}: {method.name} has no parameter {sorted(unknown)[0]!r}")
        self._prefix = ""
        """The path up to its last segment, if that is the only parameter."""
        if len(names) == 1 and self.path.count("{") == 1 and self.segments[-1] == f"{{{names[0]}}}":
            self._prefix = "/".join(["", *self.segments[:-1], ""])
        hints = _hints(method.function, object)
        self.types = {n: hints[n] for n in names}
        self.result = msgspec.json.Decoder(hints.get("return", type(None)))

    def match(self, segments: list[str]) -> dict[str, str] | None:
        """The path's variables if the path matches, else None."""
        if len(segments) != len(self.segments):
            return None
        values = {}
        for pattern, segment in zip(self.segments, segments):
            if pattern[0] == "{":
                values[pattern[1:-1]] = segment
            elif pattern != segment:
                return None
        return values

    def request(self, arguments: tuple[Any, ...]) -> Request:
        """The request that calls this method with these arguments."""
        if self._prefix:
            return Request(self.verb, self._prefix + _quoted(arguments[0]))
        values, path = dict(zip(self.types, arguments)), "" if self.segments else "/"
        for segment in self.segments:
            path += "/" + (_quoted(values.pop(segment[1:-1])) if segment[0] == "{" else segment)
        if self.verb == "GET":
            query = values and "&".join([f"{n}={_quoted(v)}" for n, v in values.items() if v is not None])
            return Request("GET", f"{path}?{query}" if query else path)
        return Request(self.verb, path, msgspec.json.encode(values) if values else b"")

    def arguments(self, path: dict[str, str], query: dict[str, str], body: dict[str, Any]) -> tuple[Any, ...]:
        """The typed arguments of a request; ``BadArguments`` names the one that is wrong.  Unknown fields in
        the query are ignored, because other programs add them to links."""
        if body and (unknown := body.keys() - self.types.keys()):
            raise BadArguments(
                f"{self.path} has no field {min(unknown)!r}; its fields: {', '.join(self.types) or 'none'}"
            )
        if body and (other := [name for name, value in path.items() if str(body.get(name, value)) != value]):
            raise BadArguments(f"{self.path}: the body has another {other[0]!r} than the path")
        values = {**query, **body, **path} if query or body else path
        arguments: list[Any] = []
        for name, kind in self.types.items():
            if name not in values:
                p = self.method.parameters[len(arguments)]
                if p.default is p.empty:
                    raise BadArguments(f"{self.path} needs the field {name!r}")
                value = p.default
            elif type(value := values[name]) is not kind or kind is not str:
                try:
                    value = msgspec.convert(value, kind, strict=name in body and name not in path)
                except msgspec.ValidationError as error:
                    raise BadArguments(f"{self.path}: field {name!r}: {error}") from None
            arguments.append(value)
        return tuple(arguments)


def get(path: str) -> Callable[[F], F]:
    """Expose this rpc as ``GET path``; ``{name}`` in the path is the parameter of that name, the others are
    in the query."""
    return _routed("GET", path)


def post(path: str) -> Callable[[F], F]:
    """Expose this rpc as ``POST path``; parameters that are not in the path are fields of the JSON body."""
    return _routed("POST", path)


def _routed(verb: str, path: str) -> Callable[[F], F]:
    def mark(function: F) -> F:
        setattr(function, _ROUTE, (verb, path))
        return cast("F", rpc(function))

    return mark


def routes_of(cls: type) -> dict[str, Route]:
    """The routes of a node class or a port, by method name.  An override keeps its base's route."""
    cached = cls.__dict__.get("__polyarch_routes__")
    if cached is None:
        cached = {}
        for name, method in schema_of(cls).methods.items():
            for base in cls.__mro__:
                mark = getattr(base.__dict__.get(name), _ROUTE, None)
                if mark is not None:
                    cached[name] = route = Route(*mark)
                    route.bind(method)
                    break
        cls.__polyarch_routes__ = cached  # type: ignore[attr-defined]
    return cast("dict[str, Route]", cached)


@functools.lru_cache(1024)
def _routes_below(cls: type, length: int, first: str) -> list[Route]:
    """The routes that may match a path of so many segments, by the first one."""
    routes = (route for route in routes_of(cls).values() if len(route.segments) == length)
    return [
        route for route in routes if not length or route.segments[0] == first or route.segments[0][0] == "{"
    ]


_STATUS = {
    "bad-arguments": 400,
    "unknown-method": 404,
    "not-found": 404,
    "too-large": 413,
    "unreachable": 503,
    "overloaded": 503,
}


_LATER = {"retry-after": "1"}
"""Value of ``Retry-After`` in seconds, sent by an overloaded server (RFC 9110, 10.2.3)."""


def failure_response(failure: Failure) -> Response:
    """The HTTP response for a failure."""
    if failure.definite:
        status = _STATUS.get(failure.code, 409)
    elif isinstance(failure, Broken):
        # The node, or one that it called, has failed: the text is an exception's, meant for developers.
        status = 502 if failure.__cause__ is None else 500
        failure = Broken("something failed in the middle: part of it may have happened")
    else:
        status = 504
    body = msgspec.json.encode({"error": failure.code, "detail": failure.detail})
    return Response(status, body, headers=_LATER if failure.code == "overloaded" else {})


class Web(Http):
    """A node whose routed methods can be called over HTTP."""

    title: ClassVar[str] = ""

    async def http(self, request: Request) -> Response:
        process = getattr(
            getattr(self, "_env", None), "process", None
        )  # a unit test may call an unbound node
        if seconds := getattr(process, "http_seconds", 0.0):  # in a simulation
            await self.work(seconds)
        try:
            segments, query = request.parts()
        except BadArguments as failure:
            return failure_response(failure)
        allowed: set[str] = set()
        kind: type = type(self)
        for route in _routes_below(kind, len(segments), segments[0] if segments else ""):
            values = route.match(segments)
            if values is None:
                continue
            if route.verb != request.method and not (route.verb == "GET" and request.method == "HEAD"):
                allowed.add(route.verb)
                continue
            try:
                arguments = route.arguments(values, query, request.json(_OBJECT) if request.body else {})
                result = route.method.function(self, *arguments)
                if route.method.is_async:
                    result = await result
                return Response(200, msgspec.json.encode(result))
            except Failure as failure:
                return failure_response(failure)
        if allowed:
            body = msgspec.json.encode({"error": "method", "detail": f"not {request.method}"})
            return Response(405, body, headers={"allow": ", ".join(sorted(allowed))})
        if not segments:
            return Response(200, _index(kind, routes_of(kind)).encode(), "text/html; charset=utf-8")
        return failure_response(UnknownMethod(f"nothing at /{'/'.join(segments)}; see /"))


def _index(cls: type, routes: dict[str, Route]) -> str:
    """An HTML page that lists the routes, generated from the methods and their docstrings."""
    rows = "".join(
        f"<tr><td><code>{r.verb}</code></td><td><code>{r.path}</code></td>"
        f"<td>{(r.method.doc.splitlines() or [''])[0]}</td>"
        f"<td><code>{_html(r.method.signature())}</code></td></tr>"
        for r in routes.values()
    )
    title = getattr(cls, "title", "") or cls.__name__
    return (
        f"<!doctype html><meta charset=utf-8><title>{title}</title><style>body{{font:16px system-ui;"
        f"margin:3em auto;max-width:64em}}td{{padding:.3em .8em;border-top:1px solid #8884}}</style>"
        f"<h1>{title}</h1><p>Served by Polyarch.</p><table>{rows}</table>"
    )


def _html(text: str) -> str:
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")


def Over(port: type[T], carrier: Any) -> T:
    """The routed operations of ``port``, called over HTTP through ``carrier`` (a reference to an ``Http``
    node: a front or a switch): ``await Over(Shop, self.front).product(17)``."""
    return cast("T", _caller_class(port)(carrier))


def _caller_class(port: type) -> type:
    cached = port.__dict__.get("__polyarch_over__")
    if cached is None:

        def caller(route: Route) -> Callable[..., Any]:
            parameters = route.method.parameters
            signature = inspect.Signature(parameters)

            async def call(self: Any, *arguments: Any, **named: Any) -> Any:
                if named or len(arguments) != len(parameters):
                    try:
                        bound = signature.bind(*arguments, **named)
                    except TypeError as error:
                        raise TypeError(f"{port.__name__}.{route.method.name}: {error}") from None
                    bound.apply_defaults()
                    arguments = tuple(bound.arguments.values())
                response = await self.carrier.http(route.request(arguments))
                return _result(route, response)

            return call

        cached = type(
            f"{port.__name__}OverHttp",
            (),
            {
                "__slots__": ("carrier",),
                "__init__": lambda self, carrier: setattr(self, "carrier", carrier),
                **{name: caller(route) for name, route in routes_of(port).items()},
            },
        )
        port.__polyarch_over__ = cached  # type: ignore[attr-defined]
    return cast("type", cached)


def _result(route: Route, response: Response) -> Any:
    """The typed result of a response, or the failure that it represents."""
    if response.status == 200:
        try:
            return route.result.decode(response.body)
        except _UNREADABLE as error:
            raise Broken(f"{route.path} sent an invalid answer for {route.method.name}: {error}") from None
    raise failure_of(response)


def failure_of(response: Response) -> Failure:
    """The failure that a response with a status other than 200 represents."""
    try:
        problem = msgspec.json.decode(response.body, type=dict[str, Any])
        code, detail = str(problem["error"]), str(problem["detail"])
    except (*_UNREADABLE, KeyError):
        code, detail = "refused" if response.status < 500 else "broken", f"HTTP status {response.status}"
    # 503: a switch or a front that could not reach a server; any other 5xx may have happened.
    return failure_from_wire(code, detail, response.status < 500 or response.status == 503)
