"""The two kinds of failure.

``Refused``: the operation definitely did not happen.  The caller may safely do something else.
``Timeout``: it may have happened.  The caller may only retry idempotent operations, or find out.

In a history of operations they appear as ``fail`` and ``info``.  Every other error of the system is a
subclass of one of them, with a code for programs and a message for people.  (Maelstrom and Jepsen make the
same distinction: definite and indefinite errors.)
"""

from __future__ import annotations

import functools
from typing import Any, ClassVar

INSTEAD_OF_ASYNCIO = (
    "instead of asyncio, nodes use pa.gather and pa.first, self.sleep, self.spawn and self.future"
)


class Failure(Exception):
    """Raised when an operation ends without a result; always a ``Refused`` or a ``Timeout``."""

    code: ClassVar[str] = "failure"
    definite: ClassVar[bool] = False
    _by_code: ClassVar[dict[str, tuple[type[Failure], ...]]] = {}

    def __init__(self, detail: str = "") -> None:
        self.detail = detail  # and no more: simulations make very many

    def __init_subclass__(cls, code: str | None = None) -> None:
        super().__init_subclass__()
        if code is not None:
            others = [known for known in Failure._by_code.get(code, ()) if not _is_again(known, cls)]
            for known in others:  # other modules may share it: a release may add a code that a user has
                if known.__module__ == cls.__module__ or known.__module__.startswith("polyarch.core."):
                    raise TypeError(
                        f"{cls.__module__}.{cls.__qualname__}: the code {code!r} is already used by "
                        f"{known.__module__}.{known.__qualname__}"
                    )
            cls.code = code
            Failure._by_code[code] = (cls, *others)

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}" if self.detail else self.code


def _is_again(known: type, new: type) -> bool:
    """Whether it is the same class from a module that was loaded twice: as a script, and under its name."""
    modules = {kind.__module__.rpartition(".")[2] for kind in (known, new)}
    return known.__qualname__ == new.__qualname__ and (len(modules) == 1 or "__main__" in modules)


def in_words(error: BaseException) -> str:
    """What a node has raised: ``KeyError: 'a'``; if it asked asyncio, also what nodes use instead."""
    words = f"{type(error).__name__}: {error}"
    if "event loop" in words or "bad yield" in words:  # there is none in a simulation; it knows no messages
        words += f"; {INSTEAD_OF_ASYNCIO}"
    return words


class MalformedRule(TypeError, ValueError):
    """A hook that judges is written in a way that could never give a verdict."""


class Refused(Failure, code="refused"):
    """The operation did not happen, and will not.  Services raise it (or a subclass) to reject a request."""

    definite = True


class Timeout(Failure, code="timeout"):
    """No answer arrived in time: the operation may have happened, may still happen, or may never happen."""


class BadArguments(Refused, code="bad-arguments"):
    """The arguments do not match the method's signature; the handler did not run."""


class UnknownMethod(Refused, code="unknown-method"):
    """The node has no such method."""


class TooLarge(Refused, code="too-large"):
    """The message exceeds the runtime's limit; it was not sent."""


class Unreachable(Refused, code="unreachable"):
    """No process listens at the address: the message was not sent."""


class Conflict(Refused, code="conflict"):
    """A transaction was rolled back because it conflicted with another one; it may be retried."""


class Overloaded(Refused, code="overloaded"):
    """The receiver has too much to do: the work was not started, and may be retried later or elsewhere."""


class Broken(Timeout, code="broken"):
    """The other side failed while it worked (an exception other than a ``Failure``, a lost connection): part
    of the work may have happened."""


def of_a_copy(outcome: Any) -> Any:
    """The outcome of a request that the network has duplicated: a refusal says nothing about the copy.  A
    result that can itself be a refusal, as in HTTP, has a method of this name."""
    if isinstance(outcome, Refused):
        return Timeout(f"one of two copies of the request was refused ({outcome})")
    return outcome.of_a_copy() if hasattr(outcome, "of_a_copy") else outcome


def copy_of(failure: Failure) -> Failure:
    """A failure as another node receives it: nodes share nothing."""
    return failure_from_wire(failure.code, failure.detail, failure.definite)


@functools.cache
def _received(kinds: tuple[type[Failure], ...], definite: bool) -> type[Failure]:
    """The class of a received failure.  If several have its code, a handler for any of them catches it."""
    fitting = [kind for kind in kinds if kind.definite == definite] or [Refused if definite else Timeout]
    return fitting[0] if len(fitting) == 1 else type(fitting[0].__name__, tuple(fitting), {})


def failure_from_wire(code: str, detail: str, definite: bool) -> Failure:
    """Rebuild a failure from a message.  If this process does not know its class (a service's own subclass of
    ``Refused``), it keeps its kind, code and text."""
    kinds: Any = Failure._by_code.get(code, ())  # mypy does not see that classes are hashable
    kind = _received(kinds, definite)
    failure = kind.__new__(kind, detail)  # a subclass may have an __init__ of its own
    failure.detail = detail
    if failure.code != code:
        failure.code = code  # type: ignore[misc]
    return failure
