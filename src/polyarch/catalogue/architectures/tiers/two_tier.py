"""Thin and fat clients: the same application, cut at five places between its client and its server.

An application has a user interface, logic (here *processing*), and data.  With two machines there is one cut,
and there are five places for it (van Steen and Tanenbaum, figure 2.16).  The part to the left of the cut is
on the client:

    a   display of the screen | the rest of the user interface, logic, data      a terminal
    b   user interface        | logic, data                                      forms, as on the early web
    c   user interface, checks| the rest of the logic, data                      forms that check themselves
    d   user interface, logic | data                                             a fat client and a database
    e   all that and some data| all data                                         a fat client with a cache

The application stores values under keys (job ``kv``).  Its user types a key (and a value) into a screen.  Its
logic checks the input, reads ``rows`` rows, each found through the previous one, to get from a key to its
entry, and changes the entry unless another client has changed it in the meantime.  Its data are
rows with versions.

Each layer is implemented once, on top of the next one, and at the cut the calls between layers are messages.
The server's work occupies its cores.  Each user has a machine of their own as the client: its work takes
time, but delays no other user.

What is the problem with this?  No cut is best for all.  The table shows the median latency of a lookup in ms
(sim; one-way link latency 0.5 or 50 ms; clients as fast as the server, or 50 times slower); messages and
bytes per operation; and the throughput of one server core with 64 users (0.5 ms, fast clients, 10 us per
message):

        near, fast   near, slow   far, fast   far, slow   messages   bytes   carried
    a          4.0          4.0         202         202      127     6,970       347
    b          3.0           60         102         160      2.2       131     1,130
    c          3.1           63         102         162      2.0       118     1,137
    d          5.0           89         303         386      6.2       270     2,858
    e          2.8           88         202         286      3.2       136    16,468

The break-even points (median lookup, 50 operations/s; `polyarch compare kv two_tier:split={a,b,c,d,e} --vary
latency=0.1ms,1ms,10ms,100ms`): with clients as fast as the server, e is best up to 0.13 ms, then b and c;
with clients 10 times slower, a up to 5.6 ms, 50 times slower, a up to 38 ms, and then b.

A terminal (a) is for clients without computing power near their server, which does everything.  Forms (b, c)
are for slow links, because they cross them once; checks on the client save a round trip for each invalid
form.  A fat client (d) crosses the link for every row, one after another, and suits heavily loaded databases
nearby; with data of its own (e) it is the fastest if it reads the same rows repeatedly, but it reads outdated
values for as long as it keeps them.  And the fatter the client, the less the server controls what happens to
its data: with d and e the client's program, whoever wrote it, can write any row.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Literal, Protocol

import msgspec

from polyarch.catalogue.blocks.stores.values import Values
from polyarch.core import (
    Architecture,
    BadArguments,
    Conflict,
    Node,
    Record,
    Refused,
    System,
    Tradeoff,
    gather,
    parameter,
    rpc,
)
from polyarch.jobs.kv import FRESH, LINEARIZABLE, NOTHING_LOST, KeyValue, Kv, Value

Split = Literal["a", "b", "c", "d", "e"]
Work = Callable[[float], Awaitable[Any]]
"""Occupies the server's core for ``seconds``, or longer in proportion if the machine is slower."""

SCREEN = 24 * 80
"""Number of characters on a terminal's screen."""


class Costs(Record):
    """Core seconds on the server."""

    screen: float
    """For each key press, and each screen update."""
    check: float
    """To check a form."""
    logic: float
    """To process a form."""
    data: float
    """For each row read or written."""


class Row(Record):
    """A row's value, and its number of writes."""

    value: Value
    version: int


class Form(Record):
    """The user's input: ``get``, ``put`` or ``compare_and_set``, and its arguments."""

    what: str
    key: str
    value: Value = None
    expected: Value = None


class Reply(Record):
    """The application's answer: a value, whether it was changed, or the error in the form."""

    value: Value = None
    done: bool = True
    wrong: str = ""


# -- data ---------------------------------------------------------------------------------------------------


class Data(Protocol):
    """Rows by name."""

    async def read(self, name: str) -> Row:
        """A row; version 0 if it was never written."""

    async def write(self, name: str, value: Value, version: int) -> bool:
        """Write a row if ``version`` is still its current version."""


class Rows(Data):
    """The stored data."""

    def __init__(self, node: Node, costs: Costs) -> None:
        self.work, self.costs = node.work, costs
        self.values = Values(node.disk)

    async def read(self, name: str) -> Row:
        await self.work(self.costs.data)
        found = Row(self.values.data.get(name), _number(self.values.data.get(f"version {name}")))
        await self.values.durable()
        return found

    async def write(self, name: str, value: Value, version: int) -> bool:
        await self.work(self.costs.data)
        if _number(self.values.data.get(f"version {name}")) != version:
            return False
        self.values.change({name: value, f"version {name}": version + 1})
        await self.values.durable()
        return True


def _number(value: Value) -> int:
    return value if isinstance(value, int) else 0


class SomeRows(Data):
    """A client's cache of recently read rows; other reads, and all writes, go to the server."""

    def __init__(self, node: Node, behind: Data, keep: float) -> None:
        self.node, self.behind, self.keep = node, behind, keep
        self.rows: dict[str, tuple[float, Row]] = {}

    async def read(self, name: str) -> Row:
        until, row = self.rows.get(name, (0.0, Row(None, 0)))
        if self.node.now >= until:
            row = await self.behind.read(name)
            self.rows[name] = (self.node.now + self.keep, row)
        return row

    async def write(self, name: str, value: Value, version: int) -> bool:
        self.rows.pop(name, None)  # whatever the outcome, the cached row is outdated
        return await self.behind.write(name, value, version)


# -- logic --------------------------------------------------------------------------------------------------


class Logic:
    """Checks input and processes it."""

    def __init__(self, data: Data, work: Work, costs: Costs, rows: int) -> None:
        self.data, self.work, self.costs, self.rows = data, work, costs, rows

    async def check(self, form: Form) -> str:
        """The error in a form, or an empty string."""
        await self.work(self.costs.check)
        return "" if form.key.strip() else "a key is needed"

    async def submit(self, form: Form) -> Reply:
        """Process a form if it is valid."""
        if wrong := await self.check(form):
            return Reply(None, False, wrong)
        await self.work(self.costs.logic)
        for _ in range(5):
            for i in range(self.rows - 1):
                await self.data.read(f"way {i} to {form.key}")
            row = await self.data.read(form.key)
            if form.what == "get":
                return Reply(row.value)
            if form.what == "compare_and_set" and row.value != form.expected:
                return Reply(None, False)
            if await self.data.write(form.key, form.value, row.version):
                return Reply()
        raise Conflict("other clients keep changing it")


# -- the user interface -------------------------------------------------------------------------------------


class Screen:
    """The input and output of users at terminals.  ``submit``: where forms are sent."""

    def __init__(self, submit: Callable[[Form], Awaitable[Reply]], work: Work, costs: Costs) -> None:
        self.submit, self.work, self.costs = submit, work, costs
        self.lines: dict[str, dict[int, str]] = {}

    async def press(self, terminal: str, place: int, key: str) -> str:
        """Handle a key press at a position in a line; returns the change of the screen."""
        await self.work(self.costs.screen)
        self.lines.setdefault(terminal, {})[place] = key
        return key

    async def type(self, terminal: str, text: str) -> None:
        """Handle all key presses of a line."""
        for place, key in enumerate(text):
            await self.press(terminal, place, key)

    async def enter(self, terminal: str) -> str:
        """Process a complete line as a form; returns the new screen."""
        line = self.lines.pop(terminal, {})
        text = "".join(line[place] for place in sorted(line))
        try:
            form = msgspec.json.decode(text, type=Form)
        except msgspec.MsgspecError as error:
            raise BadArguments(f"no form: {text!r}") from error
        reply = await self.submit(form)
        await self.work(self.costs.screen)
        return msgspec.json.encode(reply).decode().ljust(SCREEN)


class Terminal:
    """Remote access to the server's screen.  Each key press is sent at once; the user waits for the update of
    the screen before entering the line."""

    def __init__(self, server: Server) -> None:
        self.server = server

    async def type(self, terminal: str, text: str) -> None:
        await gather(*(self.server.press(terminal, place, key) for place, key in enumerate(text)))

    async def enter(self, terminal: str) -> str:
        return await self.server.enter(terminal)


# -- the two machines ---------------------------------------------------------------------------------------


class Server(Node):
    """Contains all layers; a client calls the one below the cut."""

    timeout = 5.0
    costs: Costs
    rows: int

    async def start(self) -> None:
        self.data = Rows(self, self.costs)
        self.logic = Logic(self.data, self.work, self.costs, self.rows)
        self.screen = Screen(self.logic.submit, self.work, self.costs)

    @rpc
    async def press(self, terminal: str, place: int, key: str) -> str:
        """a: handle a key press; returns the change of the screen."""
        return await self.screen.press(terminal, place, key)

    @rpc
    async def enter(self, terminal: str) -> str:
        """a: handle the end of a line; returns the new screen."""
        return await self.screen.enter(terminal)

    @rpc
    async def submit(self, form: Form) -> Reply:
        """b, c: process a form.  It is always checked here, because a client may be any program."""
        return await self.logic.submit(form)

    @rpc
    async def read(self, name: str) -> Row:
        """d, e: a row."""
        return await self.data.read(name)

    @rpc
    async def write(self, name: str, value: Value, version: int) -> bool:
        """d, e: a changed row."""
        return await self.data.write(name, value, version)


class Desk(KeyValue):
    """Users at their machines, each with the layers above the cut."""

    server: Server
    split: Split
    costs: Costs
    rows: int
    power: float
    keep: float
    typos: float

    async def start(self) -> None:
        self.terminals = 0
        work, server = self.of_the_users_machine, self.server
        data = SomeRows(self, server, self.keep) if self.split == "e" else server
        logic = Logic(data, work, self.costs, self.rows)
        # Where a complete form is sent depends on the cut.
        submit = {"b": server.submit, "c": self.checked, "d": logic.submit, "e": logic.submit}
        self.logic = logic
        self.screen: Screen | Terminal
        if self.split == "a":
            self.screen = Terminal(server)
        else:
            self.screen = Screen(submit[self.split], work, self.costs)

    async def of_the_users_machine(self, seconds: float) -> None:
        """Work on the user's own machine: it takes time, but no resources of this node."""
        await self.sleep(seconds / self.power)

    async def checked(self, form: Form) -> Reply:
        """c: the client checks the form before it sends it."""
        if wrong := await self.logic.check(form):
            return Reply(None, False, wrong)
        return await self.server.submit(form)

    async def fill_in(self, form: Form) -> Reply:
        """A user's actions: type a form, sometimes without its key, and read the screen."""
        self.terminals += 1
        terminal = f"{self.address} {self.terminals}"
        if self.random.chance(self.typos):
            reply = await self.line(terminal, Form(form.what, "", form.value, form.expected))
            if not reply.wrong:
                raise Refused("a form without a key was accepted")
        return await self.line(terminal, form)

    async def line(self, terminal: str, form: Form) -> Reply:
        await self.screen.type(terminal, msgspec.json.encode(form).decode())
        return msgspec.json.decode(await self.screen.enter(terminal), type=Reply)

    @rpc
    async def get(self, key: str) -> Value:
        return (await self.fill_in(Form("get", key))).value

    @rpc
    async def put(self, key: str, value: str | int) -> None:
        await self.fill_in(Form("put", key, value))

    @rpc
    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool:
        return (await self.fill_in(Form("compare_and_set", key, value, expected))).done


class TwoTier(Architecture):
    """The same application, cut at one of five places between a client and a server."""

    name = "two_tier"
    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 2.3.2, figure 2.16"
    jobs = (Kv,)
    claims = (
        "linearizable, except for a client with data of its own",
        "acknowledged changes survive a crash of the server, which is a single point of failure",
    )
    scales = "cores"
    tradeoff = Tradeoff(
        wins="messages per operation", pays="saturation throughput", against="two_tier:split=d",
        kill="server-0", events=("notices that the server is gone", "failed"), service="stops",
        variants={
            "split a": "the client only displays the screen",
            "split b": "the client has the user interface, and the server has the logic and the data",
            "split c": "the client has the user interface, and checks the input",
            "split d": "the client has the user interface and the logic, and the server has the data",
            "split e": "the client has the user interface, the logic and a cache of the data",
        },
        aftermath="The data is on the server, so operations that need it fail until it is revived. "
        "Acknowledged changes are safe on its disk.",
    )  # fmt: skip

    split: Split = parameter(
        "b", "where the tiers split, from a terminal (a) to a fat client with data of its own (e)"
    )
    power: float = parameter(1.0, "speed of a client's machine; the server's core is 1", least=1e-3)
    rows: int = parameter(3, "number of rows that a lookup reads, one after another", least=1, most=100)
    keep: float = parameter(1.0, "with --split e: how long the client caches a row", least=0, unit="s")
    typos: float = parameter(0.1, "share of forms that are invalid at first", least=0, most=0.9)
    screen: float = parameter(20e-6, "CPU time per key press or screen update", least=0, unit="s")
    check: float = parameter(50e-6, "CPU time to check a form", least=0, unit="s")
    logic: float = parameter(500e-6, "CPU time to process a form", least=0, unit="s")
    data: float = parameter(100e-6, "CPU time to read or write a row", least=0, unit="s")
    cores: int = parameter(1, "server cores (sim only)", least=1)

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        # A client that reads its cache does not see the newest values, even at the end.
        return (LINEARIZABLE, FRESH, NOTHING_LOST) if self.split == "e" else ()

    @property
    def time_scales(self) -> tuple[float, ...]:
        return (self.keep,) if self.split == "e" and self.keep else ()

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        # A form that is delivered twice is processed twice; duplicate writes of rows are recognised by their
        # versions.
        return ("duplicate",)

    def build(self, system: System) -> None:
        costs = Costs(self.screen, self.check, self.logic, self.data)
        server = Server(costs=costs, rows=self.rows)
        system.role("server", server, cores=self.cores)
        desk = Desk(
            server=server, split=self.split, costs=costs, rows=self.rows, power=self.power, keep=self.keep,
            typos=self.typos,
        )  # fmt: skip
        system.clients(desk)
