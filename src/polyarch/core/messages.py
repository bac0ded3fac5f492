"""Typed methods are the messages: what ``@rpc`` and ``@oneway`` mean, and what is derived from a signature.

Each method's signature yields, once per class and before the first message:

* a *stub* with the same parameters, on the class's reference type, which sends instead of running;
* a *check* of arguments on arrival: exact types pass at the speed of ``type(x) is int``; other values are
  converted by msgspec or rejected as ``BadArguments`` with msgspec's explanation.  Bounds are part of the
  type (``Annotated[int, msgspec.Meta(ge=1)]``) and cost one comparison;
* the *shape* (``shapes.py``) of arguments that a simulation can share, because all of them are immutable.
  Other arguments are encoded when they are sent (``as_sent``), so that later changes have no effect.

Awaiting the result of an rpc's stub yields ``(reference, method, arguments)`` to the code that drives the
coroutine: that tuple is the whole interface between an author's code and a runtime.
"""

from __future__ import annotations

import dataclasses
import inspect
import sys
import types
import typing
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, TypeVar, overload
from zlib import crc32

import msgspec

from polyarch.core.bulk import mentions_bulk
from polyarch.core.errors import BadArguments, Broken
from polyarch.core.shapes import TUPLE, Shape, expression, shape_of
from polyarch.core.wire import UNSENDABLE

P = ParamSpec("P")
R = TypeVar("R")
S = TypeVar("S")

FOREVER_NS = 1 << 60
"""The timeout, in nanoseconds, of a call that has none: 36 years, so that several fit into 64 bits."""


def timeout_ns(seconds: float | None) -> int:
    """A timeout in nanoseconds; None and more than 30 years mean no timeout."""
    if seconds is None or seconds > 1e9:
        return FOREVER_NS
    if not seconds > -1e9:
        raise ValueError(f"timeout={seconds}: give seconds, or inf for no timeout")
    return round(seconds * 1e9)


_MARK = "__polyarch_message__"

encode = msgspec.msgpack.Encoder().encode
"""MessagePack bytes of a value."""
decode = msgspec.msgpack.Decoder().decode
"""Decode MessagePack bytes to plain values (lists, dicts, numbers); ``Method.check`` makes them typed."""


@dataclasses.dataclass(frozen=True)
class _Mark:
    kind: str  # "rpc" or "oneway"
    timeout: float | None


@overload
def rpc(function: Callable[P, R]) -> Callable[P, R]: ...
@overload
def rpc(*, timeout: float) -> Callable[[Callable[P, R]], Callable[P, R]]: ...
def rpc(function: Any = None, *, timeout: float | None = None) -> Any:
    """A method that other nodes may call, awaiting the answer (request and reply).

    ``timeout``: seconds that callers wait by default; if not given, the node class's ``timeout``.  An ``async
    def`` may await; a plain ``def`` answers at once and costs less.
    """

    def mark(f: Any) -> Any:
        setattr(f, _MARK, _Mark("rpc", timeout))
        return f

    return mark if function is None else mark(function)


def oneway(
    function: Callable[Concatenate[S, P], Coroutine[Any, Any, None]] | Callable[Concatenate[S, P], None],
) -> Callable[Concatenate[S, P], None]:
    """A method that other nodes may call without waiting for an answer.  The message may be lost without
    notice to the sender."""
    setattr(function, _MARK, _Mark("oneway", None))
    return typing.cast("Callable[Concatenate[S, P], None]", function)


class Reference:
    """A typed reference to another node.  ``reference.method(…)`` sends.  Made by ``Node.at``."""

    __slots__ = ("_env", "_target", "_timeout_ns", "_to")
    _schema: typing.ClassVar[Schema]

    def __init__(self, env: Any, to: str, timeout: float | None = None) -> None:
        self._env = env
        self._to = to
        self._timeout_ns = 0 if timeout is None else timeout_ns(timeout) or 1  # 0: that of the method
        self._target: Any = None  # set by simulations: the node found at the address

    @property
    def address(self) -> str:
        """The address that this reference points to."""
        return self._to

    def __repr__(self) -> str:
        return f"<{self._schema.name} at {self._to}>"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Reference) and other._to == self._to

    def __hash__(self) -> int:
        return crc32(self._to.encode())


class Method:
    """One message of a node class."""

    __slots__ = (
        "as_sent",
        "bulk",
        "check",
        "check_result",
        "code",
        "doc",
        "foreign",
        "function",
        "invoke",
        "is_async",
        "is_oneway",
        "name",
        "owner",
        "parameters",
        "result_shape",
        "shape",
        "timeout_ns",
    )

    def __init__(self, owner: type, name: str, mark: _Mark, function: Callable[..., Any]) -> None:
        self.owner = owner
        self.name = name
        self.function = function
        self.is_oneway = mark.kind == "oneway"
        timeout = getattr(owner, "timeout", 1.0) if mark.timeout is None else mark.timeout
        self.timeout_ns = timeout_ns(timeout)
        """Default timeout of calls in nanoseconds, unless the reference has its own."""
        self.is_async = inspect.iscoroutinefunction(function)
        self.doc = inspect.getdoc(function) or ""
        self.code = crc32(name.encode())
        """A number for the trace hash, equal on all machines."""
        hints = _hints(function, owner)
        self.parameters = list(inspect.signature(function).parameters.values())[1:]
        kinds = {p.kind for p in self.parameters}
        if kinds & {inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD}:
            raise TypeError(f"{owner.__name__}.{name}: a message has named parameters, not * or **")
        missing = [p.name for p in self.parameters if p.name not in hints]
        if missing:
            raise TypeError(f"{owner.__name__}.{name}: parameter {missing[0]!r} needs a type: the schema")
        types_ = [hints[p.name] for p in self.parameters]
        where = f"{owner.__name__}.{name}"
        result = hints.get("return", type(None))
        shapes = tuple(map(shape_of, types_))
        self.shape = None if None in shapes else (TUPLE, shapes)
        """Arguments that have this shape need no conversion; None: they are always copied."""
        self.result_shape = shape_of(result)
        self.check, self.invoke = _argument_check(where, self.parameters, types_, shapes, function)
        self.as_sent = _sending(self.shape)
        """``as_sent(arguments)``: the arguments in a form that cannot change, for ``check`` or ``invoke``."""
        self.check_result = _value_check(where, result, self.result_shape)
        self.bulk = any(map(mentions_bulk, (*types_, result)))
        """Whether it can carry bulk data, which counts for more bytes than its encoding has."""
        self.foreign = name in ("http", "dns", "frame")
        """Whether it belongs to another protocol and is sent in that protocol's format."""

    def required(self) -> int:
        """The number of arguments without a default."""
        return sum(p.default is inspect.Parameter.empty for p in self.parameters)

    def signature(self) -> str:
        """``find_successor(key: int) -> Peer``, as written."""
        signature = inspect.signature(self.function)
        return f"{self.name}{signature.replace(parameters=self.parameters)}".replace("'", "")

    def __repr__(self) -> str:
        return f"<message {self.signature()}>"


class Schema:
    """All messages of a node class (or of a port), and the reference type made from them."""

    def __init__(self, owner: type) -> None:
        self.owner = owner
        self.name = owner.__name__
        self.methods: dict[str, Method] = {}
        for name in dir(owner):
            mark = mark_of(owner, name)
            if mark is not None and name not in getattr(owner, "withheld", ()):
                function = inspect.getattr_static(owner, name)
                self.methods[name] = Method(owner, name, mark, function)
        stubs = {name: _stub(method) for name, method in self.methods.items()}
        body = {"__slots__": (), **stubs, "_schema": self}
        self.reference = type(f"{self.name}Reference", (Reference,), body)


def schema_of(owner: type) -> Schema:
    """The schema of a class, created on first use, when all names in its annotations are defined."""
    schema: Schema | None = getattr(owner, "__polyarch_schema__", None)
    if schema is None or schema.owner is not owner:
        schema = Schema(owner)
        owner.__polyarch_schema__ = schema  # type: ignore[attr-defined]
    return schema


def mark_of(owner: type, name: str) -> _Mark | None:
    """The mark of a message.  An override is a message even if it is not marked again."""
    for cls in owner.__mro__:
        mark = getattr(cls.__dict__.get(name), _MARK, None)
        if mark is not None:
            return typing.cast("_Mark", mark)
    return None


def _hints(function: Callable[..., Any], owner: type) -> dict[str, Any]:
    """Resolved annotations; names are looked up in the module that defines the function."""
    module = sys.modules.get(function.__module__)
    names = dict(vars(module)) if module else {}
    names.setdefault(owner.__name__, owner)
    return typing.get_type_hints(function, globalns=names, include_extras=True)


# -- what a type allows -----------------------------------------------------------------------------


def _converter(where: str, t: Any) -> Callable[[Any], Any]:
    """Full validation and copy: encode and decode, as if the value had crossed the network."""
    encoder = msgspec.msgpack.Encoder()
    try:
        decoder = msgspec.msgpack.Decoder(t)
    except TypeError as error:
        raise TypeError(f"{where}: {error}") from None

    def convert(value: Any) -> Any:
        return decoder.decode(encoder.encode(value))

    return convert


def _argument_check(
    where: str,
    parameters: list[inspect.Parameter],
    types_: list[Any],
    shapes: tuple[Shape | None, ...],
    function: Callable[..., Any],
) -> tuple[Callable[[Any], tuple[Any, ...]], Callable[[Any, Any], Any]]:
    """Two functions: ``check(arguments) -> arguments``, typed, or ``BadArguments``; and
    ``invoke(node, arguments)``, which checks them and calls the method in one step."""
    names = [p.name for p in parameters]
    converters = [_converter(where, t) for t in types_]
    required = sum(p.default is inspect.Parameter.empty for p in parameters)
    defaults = [p.default for p in parameters]

    def explain(arguments: Any) -> tuple[Any, ...]:
        if not isinstance(arguments, (tuple, list)):
            raise BadArguments(f"{where}: expected its arguments as an array, got {type(arguments).__name__}")
        if not required <= len(arguments) <= len(names):
            wanted = f"{len(names)}" if required == len(names) else f"{required} to {len(names)}"
            raise BadArguments(f"{where} takes {wanted} arguments ({', '.join(names)}), got {len(arguments)}")
        converted = []
        for name, convert, value in zip(names, converters, arguments):
            try:
                converted.append(convert(value))
            except UNSENDABLE as error:
                raise BadArguments(f"{where}: argument {name!r}: {error}") from None
        return tuple(converted) + tuple(defaults[len(arguments) :])

    scope: dict[str, Any] = {}
    tests = [None if s is None else expression(s, f"a{i}", scope) for i, s in enumerate(shapes)]
    scope |= {"explain": explain, "function": function}
    if None in tests:  # mutable arguments are always copied
        exec("def invoke(node, arguments):\n    return function(node, *explain(arguments))\n", scope)
        return explain, scope["invoke"]
    names_ = [f"a{i}" for i in range(len(tests))]
    unpack = f"{', '.join(names_)}, = arguments" if tests else "pass"
    source = "".join(
        f"def {head}:\n"
        f"    if len(arguments) == {len(tests)}:\n"
        f"        {unpack}\n"
        f"        if {' and '.join(typing.cast('list[str]', tests)) or 'True'}:\n"
        f"            return {passed}\n"
        f"    return {otherwise}\n"
        for head, passed, otherwise in (
            ("check(arguments)", "arguments", "explain(arguments)"),
            (
                "invoke(node, arguments)",
                f"function({', '.join(['node', *names_])})",
                "function(node, *explain(arguments))",
            ),
        )
    )
    exec(source, scope)
    return scope["check"], scope["invoke"]


def encoded(arguments: tuple[Any, ...]) -> tuple[Any, ...]:
    """Each argument as MessagePack, which a converter decodes like the value itself.  Arguments that cannot
    be encoded are returned as they are, and are refused on arrival."""
    try:
        return tuple([msgspec.Raw(encode(argument)) for argument in arguments])
    except UNSENDABLE:
        return arguments


def _sending(shape: Shape | None) -> Callable[[Any], tuple[Any, ...]]:
    if shape is None:
        return encoded
    scope: dict[str, Any] = {"encoded": encoded}
    test = expression(shape, "arguments", scope)
    exec(f"def as_sent(arguments):\n    return arguments if {test} else encoded(arguments)\n", scope)
    return typing.cast("Callable[[Any], tuple[Any, ...]]", scope["as_sent"])


def _value_check(where: str, t: Any, shape: Shape | None) -> Callable[[Any], Any]:
    """``check(result) -> result``: typed, or ``Broken``, because the handler has run but its result does not
    match its signature."""
    convert = _converter(f"{where} result", t)

    def explain(value: Any) -> Any:
        try:
            return convert(value)
        except UNSENDABLE as error:
            raise Broken(f"{where} answered {value!r:.100}: {error}") from None

    if shape is None:
        return explain
    scope: dict[str, Any] = {"explain": explain}
    test = expression(shape, "value", scope)
    exec(f"def check(value):\n    return value if {test} else explain(value)\n", scope)
    return typing.cast("Callable[[Any], Any]", scope["check"])


def _stub(method: Method) -> Callable[..., Any]:
    """The sending side of a method, with its own parameter names and defaults.  Its other names are of the
    kind that Python reserves, so that none is the user's."""
    scope: dict[str, Any] = {"__method__": method}
    parameters = []
    for i, p in enumerate(method.parameters):
        if p.default is inspect.Parameter.empty:
            parameters.append(p.name)
        else:
            scope[f"default{i}"] = p.default
            parameters.append(f"{p.name}=default{i}")
    names = "".join(f"{p.name}, " for p in method.parameters)
    head = f"def {method.name}({', '.join(['__to__', *parameters])}):\n"
    if method.is_oneway:
        exec(f"{head}    __to__._env.send(__to__, __method__, ({names}))\n", scope)
        return typing.cast("Callable[..., Any]", scope[method.name])
    exec(f"{head}    return (yield __to__, __method__, ({names}))\n", scope)
    stub = types.coroutine(scope[method.name])
    stub.__doc__ = method.doc
    return typing.cast("Callable[..., Any]", stub)
