"""Sixty-four computers on a ring, each of which knows six others.

The exercise is solved when this succeeds:

    polyarch run routing.py --expect 'hops<4'
"""

import polyarch as pa

COMPUTERS = 64
KNOWN = 1, 2, 4, 8, 16, 32
"""How many places after a computer those stand that it knows."""


class Computer(pa.Node):
    """Knows six others."""

    @pa.rpc
    async def find(self, key: int) -> tuple[int, int]:
        """The number of the computer that has a key, and how often the question was passed on."""
        me = int(self.address.partition("-")[2])
        distance = (key - me) % COMPUTERS
        if distance == 0:
            return me, 0
        step = self.step(distance)
        if step not in KNOWN:
            raise ValueError(f"it does not know the computer {step} places after it")
        found, hops = await self.at(f"computer-{(me + step) % COMPUTERS}", Computer).find(key)
        return found, hops + 1

    def step(self, distance: int) -> int:
        """Exercise: the key is ``distance`` places after this computer.  Return 1, 2, 4, 8, 16 or 32: how far
        the question is passed on."""
        return 1

    def picture(self) -> pa.Picture:
        """Its place and its links in the viewer."""
        me = int(self.address.partition("-")[2])
        known = [f"computer-{(me + step) % COMPUTERS}" for step in KNOWN]
        return pa.Picture(ring=me / COMPUTERS, links={"successor": known[0]}, knows={"shortcuts": known[1:]})


class Client(pa.Node):
    """Asks any computer."""

    @pa.rpc
    async def find(self, key: int, first: int) -> tuple[int, int]:
        """Where a key is, and how often the question was passed on."""
        return await self.at(f"computer-{first}", Computer).find(key)


class Keys(pa.Job):
    """Find keys."""

    port = Client
    measures = (pa.Measure("hops", "a question is passed on {} times", better="low"),)

    def visits(self, random):
        while True:
            yield (pa.Operation("find", (random.below(COMPUTERS), random.below(COMPUTERS))),)

    def check(self, history, audit):
        wrong = sum(done.outcome == "ok" and done.value[0] != done.arguments[0] for done in history)
        return [pa.Verdict("every key is found", not wrong, f"{wrong} are not")]

    def figures(self, history, audit):
        hops = [done.value[1] for done in history if done.outcome == "ok"]
        return {"hops": sum(hops) / len(hops)} if hops else {}


class Ring(pa.Architecture):
    """Each computer has the key of its number."""

    jobs = (Keys,)

    def build(self, system: pa.System) -> None:
        system.role("computer", Computer(), count=COMPUTERS)
        system.clients(Client())
