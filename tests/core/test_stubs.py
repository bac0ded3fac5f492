"""The sending side of a message is generated, and none of its own names may hide one of the user's."""

import polyarch as pa
from polyarch.runtimes.sim.session import SimSession


class Desk(pa.Node):
    async def start(self):
        self.notes = []

    @pa.rpc
    async def call(self, number: int) -> list[str]:
        return [*self.notes, str(number)]

    @pa.rpc
    async def pay(self, reference: str, call: str, METHOD: str = "card") -> str:
        return f"{reference} {call} {METHOD}"

    @pa.oneway
    def note(self, reference: str) -> None:
        self.notes.append(reference)


class Office(pa.Architecture):
    def build(self, system):
        system.role("desk", Desk())
        system.clients(Desk())


def test_a_message_and_its_parameters_may_have_any_names():
    async def experiment(x):
        desk = x.at("desk-0", Desk)
        desk.note(reference="a")
        return await desk.call(7), await desk.pay("b", call="c")

    session = SimSession(Office())
    try:
        assert session.perform(experiment) == (["a", "7"], "b c card")
    finally:
        session.close()
