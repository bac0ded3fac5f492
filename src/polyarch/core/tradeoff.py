"""What an architecture is about: where it wins, what it pays for that, and a scene that shows both."""

import dataclasses
from collections.abc import Mapping
from typing import Literal

VITAL = "single points of failure"
"""A figure of comparisons: the number of roles in which the loss of one process stops everything."""


@dataclasses.dataclass(frozen=True, kw_only=True)
class Tradeoff:
    """``compare`` and ``scale`` show its figures, ``answer`` measures them, and ``run --view`` plays its
    scene.  It is about the architecture's first job."""

    wins: str = ""
    """The figure in which it beats its rival: one of ``compare --full``, or one of its own metrics."""
    pays: str = ""
    """The figure in which the rival beats it."""
    unmeasured: str = ""
    """A gain or a price that no figure shows, in place of ``wins`` or ``pays``: ``is simpler``."""
    against: str = ""
    """The rival, as on the command line.  Without one, the figures are only shown."""
    scene: Mapping[str, object] = dataclasses.field(default_factory=dict)
    """Options with which the mechanism can be seen: parameters, and ``rate`` or ``clients``."""
    measured: Mapping[str, object] = dataclasses.field(default_factory=dict)
    """Further options that only the measurement of the two figures needs, such as a ``fault``."""
    settings: tuple[str, ...] = ()
    """The numeric parameters on which its description or its aftermath depends.  The page gives their values,
    and those of all numbers that differ from their defaults."""
    variants: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The meanings of choices that matter, by ``option value``.  The page names no other choice."""
    kill: str
    """The process whose death teaches most, ``leader``, or the role that ``when`` names."""
    when: str = ""
    """A fleeting role (``Picture.role``) that some node must have at the moment of that death."""
    aftermath: str = ""
    """Why users experience what they do after that death.  The page shows it when any process of the same
    role is killed, and replaces ``{dead}`` with the name of that process."""
    counter: str = ""
    """A value of ``Picture.state`` that measures progress, such as ``blocks``.  The headline tells how it has
    grown before and after that death."""
    events: tuple[str, ...]
    """Parts of the lines that the page lists after that death."""
    service: Literal["unharmed", "recovers", "degrades", "stops"] = "unharmed"
    """What the aftermath claims about the service while the process is dead: no operation fails; some may
    fail at first; some keep failing while others succeed; or none succeeds."""

    @property
    def figures(self) -> tuple[str, ...]:
        """The names of its figures."""
        return tuple(filter(None, (self.wins, self.pays)))
