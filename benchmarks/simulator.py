"""The simulator beside SimPy 4 on the same work, what a node and an event cost, and what its options cost.

1. **Pairs.**  N clients ask a server of their own, each again as soon as it is answered; every message
   takes 0.5 ms of virtual time.  An event is one message delivered.
2. **Chord.**  Lookups on a converged ring, relayed hop by hop through the catalogue's own `chord.py`,
   1,000 in flight from one driver node; questions and answers both travel back through every hop.
3. **Options**: what other latencies, the trace hash, the detailed engine and an observer cost on 1,000 pairs.
   Constant latencies are cheapest, because all pairs then run in step: their events need no sorting, and
   visit memory in order.
4. **Check**: random schedules of `polyarch check raft kv`.

All of it runs on the Python kernel, and on the compiled one if `make fast` has made it.  TARGETS compares
them, with the Python kernel of this checkout or, better, of an older one that `--baseline` names (such as
`git worktree add ../before COMMIT`).

How the SimPy contestants are made.  *Documented* is the way of SimPy's own manual (its example "Event
Latency"), and the baseline of the targets on pairs: each node is a process with a Store as its inbox, and
each message on its way is a process that waits for the link and puts it there.  *Mailboxes* is leaner, with
a Timeout and a callback for each message on its way; it is the baseline on Chord, where the server starts
a process for each request because handlers wait.  Two forms that are leaner still simulate the work and
not the nodes: in *processes* nobody receives anything, one process per request waits for the link,
computes, waits for the link; *callbacks* has only a Timeout with a callback for each message and an Event
for the answer.  All are printed; choose what you would write.  SimPy's Chord works on
the very routing tables that chord.py has built, with the very function that chooses the next hop, and must
count the same hops.  SimPy checks no arguments, knows no timeouts and no crashes, and hashes no trace.

Each contestant is a process, with the garbage collector frozen and off, as our kernel does by itself.  Times
are processor times.  Even these can double from one second to the next on a virtual machine, so contestants
that are compared take short turns on the same core, and a run is the sum of ten turns.  All runs of a
contestant share one process, so its memory is measured once.

    python benchmarks/simulator.py [--json FILE|-] [--runs N] [--quick] [--targets] [--baseline FOLDER]
                                   [--only WORD]
"""

from __future__ import annotations

import argparse
import contextlib
import gc
import itertools
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psutil
import simpy

from common import Spread, arguments, emit, environment, paired_ratio, shown, spread
from polyarch.catalogue.architectures.peer_to_peer.chord import Chord, Found
from polyarch.catalogue.blocks.overlays.overlay import ring_of
from polyarch.catalogue.blocks.overlays.ring import within
from polyarch.checking.loop.search import explore
from polyarch.checking.simulated.schedule import Setting
from polyarch.compiled import is_current
from polyarch.core.messages import rpc
from polyarch.core.node import Node
from polyarch.core.randomness import Random
from polyarch.experiment import catalogue
from polyarch.runtimes.sim.kernel import Kernel
from polyarch.runtimes.sim.network import Constant, Network
from polyarch.runtimes.sim.options import parse_latency

LINK = 0.0005
"""Seconds that a message takes."""
BITS = 32
RINGS = (1_000, 10_000, 100_000)
IN_FLIGHT = 1_000
TURNS = 10


@dataclass(frozen=True)
class Target:
    """What is wanted of a kernel, as a ratio in one run."""

    work: str
    kernel: str
    against: str
    """``baseline``: the same work on the Python kernel as it was; or another contestant."""
    least: float = 0.0
    """At least so many times as fast; 0 if the ratio is only measured."""

    @property
    def name(self) -> str:
        """What is compared."""
        return f"{self.work}, {self.kernel}: times as fast as {self.against}"


SLOWER = "pairs {}, random latencies"
TARGETS = (
    Target("pairs 1,000", "compiled", "baseline", 4.0),
    Target("pairs 100,000", "compiled", "baseline", 4.0),
    Target(SLOWER.format("1,000"), "compiled", "baseline", 5.0),
    Target(SLOWER.format("100,000"), "compiled", "baseline", 5.0),
    Target("Chord 100,000", "compiled", "baseline", 2.0),
    Target("Chord 100,000", "compiled", "Chord 100,000, SimPy processes"),
    Target("detailed", "compiled", "baseline", 4.0),
    Target("check raft kv", "compiled", "baseline"),
    Target("check raft kv", "python", "baseline"),
    Target("pairs 1,000", "python", "pairs 1,000, SimPy documented", 8.0),
    Target("pairs 100,000", "python", "pairs 100,000, SimPy documented", 4.0),
    Target("Chord 100,000", "python", "Chord 100,000, SimPy mailboxes", 2.0),
)
BYTES_PER_NODE = 1_000

Result = dict[str, float]
Turns = Iterator[Result]
"""A contestant: first what building it took, then for each turn the work ``done`` and its ``seconds``."""


# --- pairs ---------------------------------------------------------------------------------------------


class Ponger(Node):
    @rpc
    async def ping(self, n: int) -> int:
        return n + 1


class Pinger(Node):
    peer: str

    async def start(self) -> None:
        self.spawn(self.run())

    async def run(self) -> None:
        n = 0
        peer = self.at(self.peer, Ponger)
        while True:
            n = await peer.ping(n)


def pairs(
    count: int,
    events: int,
    *,
    trace: bool = True,
    detailed: bool = False,
    observed: bool = False,
    latency: str = "0.5ms",
) -> Turns:
    """Our pairs.  ``latency``: as on the command line, with a mean of about LINK."""
    network = Network(latency=parse_latency(latency))
    kernel = Kernel(1, trace=trace, detailed=detailed, network=network)
    if observed:
        kernel.observer = lambda *_: None
    begun = time.process_time()
    for i in range(count):
        kernel.add_process(f"ping-{i}", [(f"ping-{i}", Pinger(peer=f"pong-{i}"))])
        kernel.add_process(f"pong-{i}", [(f"pong-{i}", Ponger())])
    kernel.boot()
    built = time.process_time() - begun
    kernel.run(2.5 * LINK)
    yield {"build_s": built}
    while not kernel.bugs:
        before = kernel.events
        seconds = timed(kernel.run, max(2, events // count) * LINK)
        yield {"done": kernel.events - before, "seconds": seconds}
    raise kernel.bugs[0][2]


Process = Generator[simpy.Event, Any, Any]


def documented_client(env: simpy.Environment, delivered: list[int]) -> Process:
    """SimPy's example "Event Latency": a process for each message on its way."""
    requests, answers = simpy.Store(env), simpy.Store(env)

    def latency(store: simpy.Store, message: int) -> Process:
        yield env.timeout(LINK)
        delivered[0] += 1
        store.put(message)

    def server() -> Process:
        while True:
            n = yield requests.get()
            env.process(latency(answers, n + 1))

    env.process(server())
    n = 0
    while True:
        env.process(latency(requests, n))
        n = yield answers.get()


def mailbox_client(env: simpy.Environment, delivered: list[int]) -> Process:
    """A client and its server, each a process with a Store for its messages."""
    requests, answers = simpy.Store(env), simpy.Store(env)

    def send(store: simpy.Store, message: int) -> None:
        def arrive(event: simpy.Event) -> None:
            delivered[0] += 1
            store.put(event.value)

        env.timeout(LINK, message).callbacks.append(arrive)

    def server() -> Process:
        while True:
            n = yield requests.get()
            send(answers, n + 1)

    env.process(server())
    n = 0
    while True:
        send(requests, n)
        n = yield answers.get()


def process_client(env: simpy.Environment, delivered: list[int]) -> Process:
    """A process for each request."""

    def serve(n: int) -> Process:
        yield env.timeout(LINK)
        delivered[0] += 1
        n += 1
        yield env.timeout(LINK)
        delivered[0] += 1
        return n

    n = 0
    while True:
        n = yield env.process(serve(n))


def callback_client(env: simpy.Environment, delivered: list[int]) -> Process:
    """The least that SimPy can do: a timeout for each message, an event for the answer."""

    def arrive(event: simpy.Event) -> None:
        delivered[0] += 1
        n, answer = event.value

        def arrive_back(event: simpy.Event) -> None:
            delivered[0] += 1
            answer.succeed(event.value)

        env.timeout(LINK, n + 1).callbacks.append(arrive_back)

    n = 0
    while True:
        answer = env.event()
        env.timeout(LINK, (n, answer)).callbacks.append(arrive)
        n = yield answer


SIMPY_PAIRS = {
    "documented": documented_client,
    "mailboxes": mailbox_client,
    "processes": process_client,
    "callbacks": callback_client,
}


def simpy_pairs(count: int, events: int, *, form: str) -> Turns:
    env = simpy.Environment()
    delivered = [0]
    for _ in range(count):
        env.process(SIMPY_PAIRS[form](env, delivered))
    env.run(2.5 * LINK)
    yield {}
    while True:
        delivered[0] = 0
        seconds = timed(env.run, env.now + max(2, events // count) * LINK)
        yield {"done": delivered[0], "seconds": seconds}


# --- Chord ---------------------------------------------------------------------------------------------


class Driver(Node):
    """Starts lookups, each at a random peer, and another one when it is answered."""

    hops = done = 0

    async def client(self, left: Iterator[tuple[str, int]]) -> None:
        for address, key in left:
            found = await self.at(address, Chord, timeout=60.0).find_successor(key)
            self.hops += found.hops
            self.done += 1


def converged(count: int) -> tuple[Kernel, tuple[str, ...]]:
    """A ring of the catalogue's Chord nodes that know all they would learn, and no upkeep."""
    addresses = tuple(f"peer-{i}" for i in range(count))
    ring = ring_of(addresses, BITS)
    declared = Chord(bits=BITS, ring=ring, stabilize_every=0.0, confirm=False)
    kernel = Kernel(1, network=Network(latency=Constant(LINK)))
    for address in addresses:
        kernel.add_process(address, [(address, declared)])
    kernel.boot()
    return kernel, addresses


def questions(addresses: tuple[str, ...], lookups: int) -> Iterator[Iterator[tuple[str, int]]]:
    """For each turn: where each lookup starts, and what it asks for."""
    random = Random(2)
    while True:
        yield iter([(random.choice(addresses), random.below(1 << BITS)) for _ in range(lookups)])


def chord(count: int, lookups: int) -> Turns:
    gc.collect()
    empty = resident()
    begun = time.process_time()
    kernel, addresses = converged(count)
    built = time.process_time() - begun
    size = resident() - empty
    kernel.add_process("driver", [("driver", Driver())])
    kernel.boot("driver")
    driver = kernel.directory["driver"].node

    def look_up(left: Iterator[tuple[str, int]]) -> None:
        for _ in range(IN_FLIGHT):
            driver.spawn(driver.client(left))
        kernel.run()

    yield {"bytes_per_node": size / count, "build_s": built}
    for left in questions(addresses, lookups):
        driver.hops = driver.done = 0
        seconds = timed(look_up, left)
        if kernel.bugs or driver.done != lookups:
            raise RuntimeError(f"{driver.done} of {lookups} lookups, {kernel.bugs[:1]}")
        yield {"done": 2 * (driver.hops + lookups), "seconds": seconds}


def simpy_chord(count: int, lookups: int, *, form: str) -> Turns:
    kernel, addresses = converged(count)
    nodes: dict[str, Chord] = {a: e.node for a, e in kernel.directory.items()}
    del kernel
    env = simpy.Environment()
    hops = 0
    find = (mailbox_lookup if form == "mailboxes" else process_lookup)(env, nodes)

    def client(left: Iterator[tuple[str, int]]) -> Process:
        nonlocal hops
        for address, key in left:
            found = yield find(address, key, 0)
            hops += found.hops

    yield {}
    for left in questions(addresses, lookups):
        hops = 0
        for _ in range(IN_FLIGHT):
            env.process(client(left))
        seconds = timed(env.run)
        yield {"done": 2 * (hops + lookups), "seconds": seconds}


Find = Callable[[str, int, int], simpy.Event]


def mailbox_lookup(env: simpy.Environment, nodes: dict[str, Chord]) -> Find:
    """Each node is a process with a Store for its requests, and starts a process for each."""

    def find(address: str, key: int, hops: int) -> simpy.Event:
        answer = env.event()
        message = env.timeout(LINK, (key, hops, answer))
        message.callbacks.append(lambda event: stores[address].put(event.value))
        return answer

    def server(node: Chord, requests: simpy.Store) -> Process:
        while True:
            request = yield requests.get()
            env.process(handle(node, *request))

    def handle(node: Chord, key: int, hops: int, answer: simpy.Event) -> Process:
        n = node.successors[0]
        if not hops and node.predecessor and within(key, node.predecessor.id, node.me.id):
            found = Found(node.me, 0, 0)
        elif within(key, node.me.id, n.id):
            found = Found(n, hops, 0)
        else:
            n = node.closest_preceding_node(key)
            found = yield find(n.address, key, hops + 1)
        env.timeout(LINK, found).callbacks.append(lambda event: answer.succeed(event.value))

    stores = {address: simpy.Store(env) for address in nodes}
    for address, node in nodes.items():
        env.process(server(node, stores[address]))
    env.run(LINK)
    return find


def process_lookup(env: simpy.Environment, nodes: dict[str, Chord]) -> Find:
    """No nodes: one process for a request, its way, what is done about it, and the answer's way."""

    def find_successor(address: str, key: int, hops: int) -> Process:
        yield env.timeout(LINK)
        node = nodes[address]
        n = node.successors[0]
        if not hops and node.predecessor and within(key, node.predecessor.id, node.me.id):
            found = Found(node.me, 0, 0)
        elif within(key, node.me.id, n.id):
            found = Found(n, hops, 0)
        else:
            n = node.closest_preceding_node(key)
            found = yield env.process(find_successor(n.address, key, hops + 1))
        yield env.timeout(LINK)
        return found

    return lambda address, key, hops: env.process(find_successor(address, key, hops))


# --- check ---------------------------------------------------------------------------------------------


def check(schedules: int) -> Turns:
    """Random schedules, one after another, as a worker of `polyarch check raft kv` performs them."""
    kind = catalogue.architecture("raft")
    job = catalogue.offered(kind)[0]
    setting = Setting(kind(), job(**job.small))

    def search(first: int) -> None:
        tally = explore(setting, range(first, first + schedules), workers=1)
        if tally.failing is not None:
            raise RuntimeError(f"Raft fails with seed {tally.failing}")
        gc.collect()  # or the next turn would freeze this one's garbage

    yield {}
    for first in itertools.count(0, schedules):
        yield {"done": schedules, "seconds": timed(search, first)}


# --- measuring -----------------------------------------------------------------------------------------


def timed(work: Callable[..., object], *given: Any) -> float:
    """Seconds that it takes, with the garbage collector frozen and off."""
    gc.freeze()
    gc.disable()
    begun = time.process_time()
    work(*given)
    return time.process_time() - begun


def resident() -> int:
    return int(psutil.Process().memory_info().rss)


WORK: dict[str, Callable[..., Turns]] = {
    "pairs": pairs,
    "simpy_pairs": simpy_pairs,
    "chord": chord,
    "simpy_chord": simpy_chord,
    "check": check,
}


Work = tuple[str, list[int], dict[str, Any]]
"""A name in WORK, and its arguments."""


def contests() -> Iterator[dict[str, Work]]:
    """The contestants that are compared with each other, by name, with the work of one turn."""
    for count in (1_000, 100_000):
        name, size = f"pairs {count:,}", [count, 100_000]
        contest: dict[str, Work] = {
            name: ("pairs", size, {}),
            SLOWER.format(f"{count:,}"): ("pairs", size, {"latency": "0.4ms-0.6ms"}),
        }
        if count == 1_000:
            for latency in ("exp:0.5ms", "lognormal:0.5ms"):
                contest[f"{name}, {latency}"] = ("pairs", size, {"latency": latency})
            contest["no trace hash"] = ("pairs", size, {"trace": False})
            contest["detailed"] = ("pairs", size, {"detailed": True})
            contest["detailed, observed"] = ("pairs", size, {"detailed": True, "observed": True})
        for form in SIMPY_PAIRS:
            contest[f"{name}, SimPy {form}"] = ("simpy_pairs", [count, 25_000], {"form": form})
        yield contest
    for count in RINGS:
        name, size = f"Chord {count:,}", [count, 4_000]
        peers = {f"{name}, SimPy {f}": ("simpy_chord", size, {"form": f}) for f in ("mailboxes", "processes")}
        yield {name: ("chord", size, {}), **peers}
    yield {"check raft kv": ("check", [5], {})}


def take_turns(work: Work) -> None:
    """Be a contestant: take a turn for each line of input."""
    name, counts, rest = work
    for result in WORK[name](*counts, **rest):
        if hasattr(os, "sched_setaffinity"):
            os.sched_setaffinity(0, [max(os.sched_getaffinity(0))])
        print(json.dumps(result), flush=True)
        if not sys.stdin.readline():
            os._exit(0)  # freeing 100,000 nodes takes seconds


def compete(contest: dict[str, tuple[Work, str, Path]], runs: int, turns: int) -> dict[str, list[Result]]:
    """The runs of each contestant, given by its work, its kernel, and the checkout that it imports."""

    def answer(name: str) -> Result:
        if not (line := processes[name].stdout.readline()):
            sys.exit(f"{name} has failed")
        return dict(json.loads(line))

    with contextlib.ExitStack() as stack:
        processes: dict[str, Any] = {}
        for name, (work, kernel, checkout) in contest.items():
            command = [sys.executable, __file__, "--contestant", json.dumps(work)]
            variables = {**os.environ, "POLYARCH_KERNEL": kernel, "PYTHONPATH": str(checkout / "src")}
            process = subprocess.Popen(command, env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            processes[name] = stack.enter_context(process)
        built = {name: answer(name) for name in contest}
        results = {name: [{**built[name], "done": 0, "seconds": 0} for _ in range(runs)] for name in contest}
        for run, _, name in itertools.product(range(runs), range(turns), contest):
            os.write(processes[name].stdin.fileno(), b"\n")
            for key, amount in answer(name).items():
                results[name][run][key] += amount
    return results


def main() -> int:
    parser = arguments(__doc__.splitlines()[0], runs=5)
    parser.add_argument("--contestant", help=argparse.SUPPRESS)
    parser.add_argument("--alone", help=argparse.SUPPRESS)  # the turns of one contestant, for a profiler
    parser.add_argument("--targets", action="store_true", help="only what has a target")
    parser.add_argument("--only", metavar="WORD", default="", help="only contestants with it in their names")
    parser.add_argument("--baseline", metavar="FOLDER", type=Path, help="another checkout to compare with")
    options = parser.parse_args()
    if options.contestant:
        take_turns(json.loads(options.contestant))
    if options.alone:
        name, counts, rest = json.loads(options.alone)
        print(*itertools.islice(WORK[name](*counts, **rest), 3 * TURNS), sep="\n")
        return 0

    here = Path(__file__).parent.parent
    kernels = {"python": ("python", here)}
    if options.baseline:
        if not (options.baseline / "src" / "polyarch").is_dir():
            parser.error(f"{options.baseline} is not a checkout; make one: git worktree add FOLDER COMMIT")
        kernels["baseline"] = ("python", options.baseline)
    if is_current():
        kernels["compiled"] = ("compiled", here)
    else:
        print("No compiled kernel: run make fast for its targets", file=sys.stderr)
    wanted = {target.work for target in TARGETS} | {target.against for target in TARGETS}
    runs, turns = (1, 1) if options.quick else (options.runs, TURNS)
    results: dict[str, list[Result]] = {}
    for contest in contests():
        chosen = {}
        for name, work in contest.items():
            if options.only not in name or (options.targets and name not in wanted):
                continue
            if "SimPy" in name:
                chosen[name] = (work, *kernels["python"])
            else:
                chosen |= {f"{name}, {label}": (work, *kernel) for label, kernel in kernels.items()}
        results |= compete(chosen, runs, turns)
    if not results:
        parser.error(f"no contestant has {options.only!r} in its name; try pairs, Chord, detailed or check")
    return report(options, runs, results)


def report(options: argparse.Namespace, runs: int, results: dict[str, list[Result]]) -> int:
    """Print and write what was measured; 1 when a target was missed."""
    rows: list[tuple[str, str, str]] = []
    figures: dict[str, dict[str, float]] = {}
    verdicts: list[dict[str, Any]] = []

    def figure(name: str, measured: Spread, digits: int = 1, target: str = "", holds: bool = True) -> None:
        figures[name] = measured.to_dict()
        rows.append((name, shown(measured, digits), target and f"{target}: {'yes' if holds else 'NO'}"))
        if target:
            detail = f"{target}, measured {shown(measured, digits)}"
            verdicts.append({"name": name, "holds": holds, "detail": detail})

    def speeds(name: str) -> list[float]:
        return [result["done"] / result["seconds"] for result in results[name]]

    for target in TARGETS:
        mine, other = f"{target.work}, {target.kernel}", target.against
        if other == "baseline":
            other = f"{target.work}, {'baseline' if options.baseline else 'python'}"
        if mine in results and other in results and mine != other:
            ratio = paired_ratio(speeds(mine), speeds(other))
            wanted = f"at least {target.least:g}" if target.least else ""
            figure(target.name, ratio, 2, wanted, ratio.median >= target.least)
    for kernel in ("python", "compiled"):
        if (name := f"Chord 100,000, {kernel}") in results:
            size = spread([result["bytes_per_node"] for result in results[name]])
            holds = size.median <= BYTES_PER_NODE
            figure(f"{name}: bytes per node", size, 0, f"at most {BYTES_PER_NODE:,}", holds)
    for name in results:
        if name.startswith("check"):
            figure(f"{name}: schedules per second", spread(speeds(name)))
        else:
            figure(f"{name}: thousand events per second", spread([v / 1e3 for v in speeds(name)]), 0)
    hops = {name: [r["done"] for r in results[name]] for name in results if "Chord" in name}
    for count in RINGS:
        if len({tuple(hops[name]) for name in hops if f"Chord {count:,}," in name}) > 1:
            raise RuntimeError(f"Chord {count:,}: not all have counted the same hops: {hops}")

    record = {
        "benchmark": "simulator",
        "runs": runs,
        "environment": environment("simpy"),
        "figures": figures,
        "verdicts": verdicts,
    }
    emit(options, record, f"Simulator: median (smallest .. largest) of {runs} runs", ("", "", "target"), rows)
    missed = [f"{v['name']}: {v['detail']}" for v in verdicts if v["holds"] is False]
    for line in missed:
        print(f"missed: {line}", file=sys.stderr)
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
