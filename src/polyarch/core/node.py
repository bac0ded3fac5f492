"""The node: the class that authors of protocols and services write.

Its annotated fields are its configuration and its wires to other nodes; its ``@rpc`` and ``@oneway`` methods
are the messages that it handles; the attributes that ``start`` assigns are its state.

    class Counter(Node):                       # roles are wired by object references:
        step: int = 1                          #     counter = Counter(step=2)
                                               #     front = Front(counter=counter)
        async def start(self) -> None:
            self.total = self.disk.get("total", int, 0)

        @rpc
        async def increment(self) -> int:
            self.total += self.step
            self.disk.put("total", self.total)
            await self.disk.sync()             # before answering: a crash must not undo it
            return self.total

A node touches the world only through what it is given: ``self.now``, ``self.random``, ``self.disk``,
``self.sleep``/``after``/``every``, and its references.  A handler runs without interruption up to its next
``await``; during an await, other handlers may run.  A crash stops everything at once; a restart builds the
node again from its configuration and its disk.
"""

from __future__ import annotations

import abc
import contextlib
import copy
import dis
import inspect
import typing
from collections.abc import Callable, Coroutine, Mapping, MutableMapping, MutableSequence, MutableSet, Sized
from typing import Any, ClassVar, Protocol, TypeVar, dataclass_transform, overload

import msgspec

from polyarch.core.bulk import Bulk
from polyarch.core.disk import Disk
from polyarch.core.env import Env
from polyarch.core.field_types import hide_methods_from_annotations
from polyarch.core.forgotten import forgotten_awaits
from polyarch.core.hooks import open_hooks
from polyarch.core.messages import Schema, schema_of
from polyarch.core.randomness import Random
from polyarch.core.tasks import Future, Suspension, Task, Timer
from polyarch.core.threads import Thread

N = TypeVar("N", bound="Node")
P = TypeVar("P")
T = TypeVar("T")


class HasAddress(Protocol):
    """Any object with the address of a node: a ``Peer`` record, a reference, a node."""

    @property
    def address(self) -> str: ...


class Attachable(abc.ABC):
    """A wire to a port that is not a node (tables, a queue); the runtime creates its live or simulated end
    when a node starts."""

    reads_current_folder = False
    """Whether its live end needs the user's current folder, also in a container."""
    drivers: tuple[str, ...] = ()
    """Modules that its live end imports, which a runtime may import once for several processes."""

    @abc.abstractmethod
    def attach(self, env: Env) -> Any:
        """The port object that a simulated node gets in place of this one."""

    @abc.abstractmethod
    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Any:
        """The port object that a live node gets; ``addresses``: where the components of the system listen
        (host:port, a file or a folder), by process name."""


@dataclass_transform(kw_only_default=True)
class Node:
    """The base class of all nodes; see the module's text.

    ``Counter(step=2)`` *declares* a node: it checks and holds the configuration.  From the declaration a
    runtime creates as many running nodes as the architecture asks for.  A method whose body is only
    ``raise NotImplementedError`` must be implemented by a subclass before a node can be declared.
    """

    timeout: ClassVar[float | None] = 1.0
    """Default timeout in seconds for calls of this class's messages; None: no timeout."""

    withheld: ClassVar[frozenset[str]] = frozenset()
    """Inherited messages that nodes of this class do not accept from other nodes."""

    _env: Env

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        hide_methods_from_annotations(cls)

    def __init__(self, **config: Any) -> None:
        if hooks := open_hooks(type(self)):
            raise TypeError(f"{type(self).__name__} lacks {', '.join(hooks)}")
        fields = fields_of(type(self))
        if calls := forgotten_awaits(type(self), fields):
            raise TypeError(f"{calls[0]} does nothing without await")
        for name, value in config.items():
            if name not in fields:
                known = ", ".join(fields) or "none"
                raise TypeError(f"{type(self).__name__} has no field {name!r}; its fields: {known}")
            checked = _checked(type(self), name, fields[name], value)
            default = getattr(type(self), name, None)
            # Values equal to the class's default take no space in each of 100,000 nodes.
            if type(checked) is not type(default) or type(default) not in _ATOMS or checked != default:
                setattr(self, name, checked)
        for name in fields:
            if name not in config and not hasattr(type(self), name):
                raise TypeError(f"{type(self).__name__} needs a value for {name!r}")

    # -- life ---------------------------------------------------------------------------------------

    async def start(self) -> None:
        """Runs when the node boots, and again after a restart, before it handles messages.  It may read the
        disk, set timers and call other nodes.  Messages that arrive before it returns are queued."""

    async def incarnation(self) -> int:
        """Count this start on the node's disk: 1, 2, …  Await it once, in ``start``; ids derived from it are
        unique across restarts."""
        number = self.disk.get("life", int, 0) + 1
        self.disk.put("life", number)
        await self.disk.sync()
        return number

    # -- the world ------------------------------------------------------------------------------------

    @property
    def address(self) -> str:
        """This node's own address, such as ``server-3``."""
        return self._env.address

    @property
    def restarted(self) -> bool:
        """Whether this node has run before: it was restarted after a crash, or has rejoined."""
        return self._env.restarted

    @property
    def now(self) -> float:
        """Seconds by this node's own clock, which differs from those of other nodes.  It jumps, also back,
        only when a ``skew`` fault begins or ends, or when all faults are healed after a load."""
        return self._env.now()

    @property
    def unix_time(self) -> float:
        """The date, in seconds since 1970 (UTC), by the same clock.  Simulations begin on 1 January 2026."""
        return self._env.unix_time()

    @property
    def random(self) -> Random:
        """This node's own random stream."""
        return self._env.random

    def region_of(self, address: str) -> str:
        """The region of the node at an address, such as ``Frankfurt``; empty if regions are not simulated or
        configured."""
        return self._env.region_of(address)

    def endpoint_of(self, address: str) -> str:
        """The ``host:port`` at which other programs reach a node that speaks their protocol.  Empty in a
        simulation, which has no other programs."""
        return self._env.endpoint_of(address)

    def secret(self, size: int) -> bytes:
        """``size`` unguessable bytes, for keys.  On ``local`` they come from the operating system; in a
        simulation from its seed, like everything else, so anyone who knows the seed can compute them."""
        return self._env.secret(size)

    @property
    def disk(self) -> Disk:
        """This node's own disk."""
        return self._env.disk

    @overload
    def at(self: N, target: str | HasAddress, *, timeout: float | None = None) -> N: ...
    @overload
    def at(self, target: str | HasAddress, of: type[P], *, timeout: float | None = None) -> P: ...
    def at(self, target: Any, of: Any = None, *, timeout: float | None = None) -> Any:
        """A typed reference to the node at an address (or at an object's ``address``).  ``of``: its class, by
        default this node's own.  ``timeout``: seconds to wait for answers; ``inf``: for ever."""
        schema = self._schema if of is None else schema_of(of)
        try:
            address = target if type(target) is str else target.address
        except AttributeError:
            raise TypeError(f"at() takes an address, such as {self.address!r}, not {target!r:.60}") from None
        return schema.reference(self._env, address, timeout)

    def sleep(self, seconds: float) -> Suspension:
        """Wait without blocking: ``await self.sleep(0.1)``."""
        return self._env.sleep(seconds)

    def work(self, seconds: float) -> Suspension:
        """Occupy a core of this node's host for ``seconds``: ``await self.work(0.002)``.  On ``local`` it
        really computes, and the whole process waits."""
        return self._env.work(seconds)

    def blocking_call(self, seconds: float) -> Suspension:
        """Block the node's own thread, as a synchronous disk or database call does:
        ``await self.blocking_call(0.010)``.  The node does nothing else meanwhile; ``sleep`` does not
        block."""
        return self._env.blocking_call(seconds)

    def bulk(self, name: str, size: int, make: Callable[[], bytes] | None = None) -> Bulk:
        """A payload of ``size`` bytes that depend only on ``name``, to be sent in messages.  On ``local`` the
        bytes are real; a simulation has only their size, which determines the transfer time, and their
        digest. ``make`` creates other bytes on live runtimes; a simulation does not know their digest."""
        return self._env.bulk(name, size, make)

    def thread(self) -> Thread:
        """A new thread of this node's process, for computations and blocking calls that must not block the
        node; ``Overloaded`` if the machine allows no more threads."""
        return self._env.thread()

    def after(self, seconds: float, function: Callable[..., Any], *arguments: Any) -> Timer:
        """Call a function (plain or async) once, after ``seconds``."""
        return self._env.after(seconds, function, arguments)

    def every(
        self, seconds: float, function: Callable[..., Any], *arguments: Any, jitter: float = 0.0
    ) -> Timer:
        """Call a function (plain or async) periodically.  The first call comes after a random part of the
        period, so that nodes that start together do not act in step; each period varies by up to ``jitter``
        (a fraction) either way."""
        return self._env.every(seconds, function, arguments, jitter)

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> Task:
        """Run a coroutine concurrently.  It starts at once and runs up to its first await, so first set up
        the state that it needs.  Await the task for its result; if it is never awaited, its failures are
        ignored, but its bugs are still reported."""
        return self._env.spawn(coroutine)

    def future(self) -> Future[Any]:
        """A value that is set later; any number of this node's tasks may await it."""
        return Future(self._env)

    _schema: ClassVar[Schema]

    def __repr__(self) -> str:
        env = self.__dict__.get("_env")
        return f"<{type(self).__name__} {env.address if env else 'declared'}>"


def bind(declared: N, env: Env, resolve: Callable[[Any], Any], among: int = 1) -> N:
    """Create a running node from its declaration.  ``resolve`` turns wires (declared nodes, attachables) into
    the objects that the node uses at run time.  The node gets its own copy of a list, dict or set, unless
    that is too large for all the nodes in this program, whose number is ``among``."""
    cls = type(declared)
    node = cls.__new__(cls)
    if "_schema" not in cls.__dict__:
        cls._schema = schema_of(cls)
        _share_keys(cls, declared)
    node._env = env
    config = declared.__dict__
    if config:
        plain, wires = _split(cls)
        for name in plain:
            if name in config:
                setattr(node, name, config[name])
        for name in wires:
            if name in config:
                setattr(node, name, resolve(config[name]))
    for name in _mutable(cls):
        value = getattr(declared, name)
        if not isinstance(value, Sized) or (1 + len(value)) * among <= _MOST_COPIED:
            setattr(node, name, _copied(value))
    return node


def _share_keys(cls: type[Node], declared: Node) -> None:
    """Make instances share the names of their attributes, which saves 320 bytes a node.  CPython stores these
    names once per class, but only those of the first instances; a later instance with other names gets a dict
    of its own.  Runtimes build all nodes before they start them, so one instance is given all declared
    attributes and those that ``start`` will assign.  (A class shares at most 30 names.)"""
    first = cls.__new__(cls)
    for name in ("_env", *declared.__dict__):
        object.__setattr__(first, name, None)
    for base in reversed(cls.__mro__):
        code = getattr(base.__dict__.get("start"), "__code__", None)
        for instruction in dis.get_instructions(code) if code else ():
            if instruction.opname == "STORE_ATTR":
                with contextlib.suppress(AttributeError):  # an attribute of something else
                    object.__setattr__(first, instruction.argval, None)


def fields_of(cls: type) -> dict[str, Any]:
    """The configuration fields of a node class: name to type, in order of definition, base classes first."""
    cached = cls.__dict__.get("__polyarch_fields__")
    if cached is None:
        cached = {}
        for name, hint in typing.get_type_hints(cls, include_extras=True).items():
            if typing.get_origin(hint) is not ClassVar and not name.startswith("_"):
                cached[name] = hint
        order = [n for base in reversed(cls.__mro__) for n in inspect.get_annotations(base)]
        cached = {n: cached[n] for n in dict.fromkeys(order) if n in cached}
        cls.__polyarch_fields__ = cached  # type: ignore[attr-defined]
    return typing.cast("dict[str, Any]", cached)


def is_wire(hint: Any) -> bool:
    """Whether a field of this type is wired to another node or port instead of holding a value."""
    if typing.get_origin(hint) is tuple:
        return any(map(is_wire, typing.get_args(hint)))
    return isinstance(hint, type) and not issubclass(hint, msgspec.Struct) and hint not in _VALUES


_MOST_COPIED = 1_000_000  # entries of one field, in all nodes together
_ATOMS = (int, float, str, bytes, bool)
_VALUES = (*_ATOMS, tuple, list, dict)


def _split(cls: type) -> tuple[list[str], list[str]]:
    cached = cls.__dict__.get("__polyarch_split__")
    if cached is None:
        fields = fields_of(cls)
        cached = (
            [n for n, hint in fields.items() if not is_wire(hint)],
            [n for n, hint in fields.items() if is_wire(hint)],
        )
        cls.__polyarch_split__ = cached  # type: ignore[attr-defined]
    return typing.cast("tuple[list[str], list[str]]", cached)


def _mutable(cls: type) -> list[str]:
    """The fields that may hold something that a node can change in place."""
    cached = cls.__dict__.get("__polyarch_mutable__")
    if cached is None:
        cached = [name for name in _split(cls)[0] if _may_change(fields_of(cls)[name])]
        cls.__polyarch_mutable__ = cached  # type: ignore[attr-defined]
    return typing.cast("list[str]", cached)


def _copied(value: Any) -> Any:
    """Only containers are copied: a sentinel keeps its identity, and a module could not be copied."""
    if type(value) is dict:
        return {key: _copied(one) for key, one in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(_copied, value))
    return copy.copy(value) if isinstance(value, MutableMapping | MutableSequence | MutableSet) else value


def _may_change(hint: Any) -> bool:
    kind = typing.get_origin(hint) or hint
    containers = isinstance(kind, type) and issubclass(kind, MutableMapping | MutableSequence | MutableSet)
    return containers or hint is tuple or any(map(_may_change, typing.get_args(hint)))


def config_of(declared: Node) -> tuple[dict[str, Any], dict[str, Any]]:
    """The values and the wires of a declared node, by field name."""
    plain, wires = _split(type(declared))
    config = declared.__dict__
    return {n: config[n] for n in plain if n in config}, {n: config[n] for n in wires if n in config}


def _checked(cls: type, name: str, hint: Any, value: Any) -> Any:
    if is_wire(hint):
        return value
    try:
        return msgspec.convert(value, hint, strict=True)
    except msgspec.ValidationError as error:
        raise TypeError(f"{cls.__name__}.{name}: {error}") from None
