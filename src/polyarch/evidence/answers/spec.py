"""A question about an architecture, and the comparison that answers it."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from polyarch.core import VITAL, Tradeoff
from polyarch.report.tradeoffs import claim

TRADED = "What does it gain, and what does it pay?"


@dataclass(frozen=True)
class Shown:
    """A question that a comparison on ``sim`` answers."""

    asks: str
    """The question, without its answer."""
    job: str
    who: str
    """The architectures, as on the command line."""
    vary: str = ""
    """``PARAMETER=v1,v2,…``; if empty, the advantages and disadvantages of the first architecture compared
    with the second; their parts are killed too."""
    figures: tuple[str, ...] = ()
    """The figures that answer it, named as in the sweep, the most important one first."""
    given: Mapping[str, str] = field(default_factory=dict)
    """Other options, without their dashes."""
    case: str = ""
    """How a sentence refers to a varied value: ``{} of the peers dead``."""
    says: str = ""
    """The answer, with fields for the figures (``evidence/sentences.py``); if empty, rules write it."""
    names: tuple[str, ...] = ()
    """What the table and the sentence call the architectures, if not by their names."""
    columns: tuple[str, ...] = ()
    """The headings of the varied values, if ``case`` does not fit them."""
    saturate: bool = True
    """Without ``vary``: whether to measure the maximum throughput."""
    kills: bool = True
    """Without ``vary``: whether to kill a process of each role."""

    def saying(self, says: str) -> Shown:
        """The same comparison with another answer."""
        return replace(self, says=says)

    @property
    def command(self) -> str:
        """The command that shows the whole comparison."""
        varied = f" --vary {self.vary}" if self.vary else ""
        options = {name: value for name, value in self.given.items() if name != "on"}
        more = "".join(f" --{name} {shlex.quote(value)}" for name, value in options.items())
        if not self._saturates:
            more += " --no-saturate"
        if not self.kills:
            more += " --no-kills"
        return f"polyarch compare {self.job} {self.who} --on {self.given.get('on', 'sim')}{varied}{more}"

    @property
    def keywords(self) -> dict[str, Any]:
        """The other options, as arguments of ``compare`` in Python."""
        kinds: dict[str, type] = {"duration": float, "rate": float, "clients": int, "rounds": int}
        numbers = {name: kind(self.given[name]) for name, kind in kinds.items() if name in self.given}
        named = {name.replace("-", "_"): value for name, value in {**self.given, **numbers}.items()}
        named = {"faults" if name == "fault" else name: value for name, value in named.items()}
        kills = {} if self.kills else {"kills": False}
        return {"on": "sim", **named, "vary": self.vary or None, "saturate": self._saturates} | kills

    @property
    def _saturates(self) -> bool:
        """Whether it needs the maximum throughput, which takes most of the time."""
        return "saturation throughput" in self.figures if self.vary else self.saturate


def beside(job: str, name: str, other: str, **given: str) -> Shown:
    """Advantages and disadvantages of an architecture."""
    if name == other:
        return Shown("What stops when a part fails?", job, name, given=given)
    return Shown(
        f"What are its advantages and disadvantages, compared with {other}?",
        job,
        f"{name},{other}",
        given=given,
    )


def traded(job: str, name: str, tradeoff: Tradeoff) -> Shown:
    """The two figures that an architecture declares, measured in its scene."""

    def values(figure: str) -> str:
        return f" ({{{figure}}}, against {{1.{figure}}})" if tradeoff.against else f" ({{{figure}}})"

    given = {"duration": 4, **tradeoff.scene, **tradeoff.measured}
    return Shown(
        TRADED,
        job,
        ",".join(filter(None, [name, tradeoff.against])),
        figures=tradeoff.figures,
        given={option.replace("_", "-"): str(value) for option, value in given.items()},
        says=claim(tradeoff, values(tradeoff.wins), values(tradeoff.pays)),
        saturate="saturation throughput" in tradeoff.figures,
        kills=VITAL in tradeoff.figures,
    )


def losses(job: str, name: str, other: str, says: str, **given: str) -> Shown:
    """The cost of an operation and the effect of each part's loss, without the maximum throughput."""
    return replace(beside(job, name, other, **given), says=says, saturate=False)


def ways(part: str) -> tuple[str, str]:
    """Headings for the faults ``crash`` and ``power``."""
    return f"{part} refusing connections", f"{part} silent"


STABLE = {"formation": "converged"}
CRASHES = "fault=crash:10%:peer@0.1,crash:30%:peer@0.1,crash:50%:peer@0.1"
DEAD = "{} of the peers dead"
SILENT = "fault=crash:30%:peer@0.1,power:30%:peer@0.1"
"""The same peers die in two ways: their machines refuse connections, or vanish."""
SIZES = "nodes=16,64,256"
CRASHING = "{} crashes a second"
ATTACK = Shown(
    "An attacker captures the server, or some of 16 peers: what do clients get, with and without signatures?",
    "files", "client_server:verify=false,client_server,swarm:verify=false,swarm", "captured=1,4",
    ("forged_copies", "clients_without_file", "last_client_s"), {"size": "8", "pieces": "32"},
    "{} captured", names=("server, unsigned", "server, signed", "peers, unsigned", "peers, signed"),
    says="Without signatures, one captured peer gives {2.forged_copies@0} of 16 clients a forged file. With "
    "them an attacker can only withhold it: {1.clients_without_file@0} downloads fail if the server is "
    "captured, and {3.clients_without_file} if four peers are.",
)  # fmt: skip
FILES = (
    Shown(
        "How do the download time and the origin's traffic grow with the number of clients?",
        "files", "client_server,tree,swarm", "nodes=4,16,32", ("last_client_s", "origin_share"),
        {"size": "8", "pieces": "32"}, "{} clients",
        names=("one server", "tree", "swarm"),
        says="With 32 clients, the last one has the file after {last_client_s} from a server, "
        "{1.last_client_s} in a tree, and {2.last_client_s} in a swarm.",
    ),
)  # fmt: skip
