"""Writes to one row race, however far apart a journey has them."""

import pytest
from paper_system import PaperSystem

from polyarch.diagnosis.checks.writes.calls.pairs import pairs_of, points_of
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Timed


def serve(system, path, _):
    *_, ticket, action = path.split("/")
    if action != "show":
        system.write("tickets", ticket, state=action)


@pytest.mark.parametrize("pages", [1, 500])
def test_two_writes_to_one_row_are_paired(pages):
    system = PaperSystem(serve)
    for ticket in "ab":
        system.show(f"POST /tickets/{ticket}/open")
    edit = system.show("POST /tickets/a/edit")
    for _ in range(pages):
        system.show("GET /tickets/a/show")
    close, unrelated = system.show("POST /tickets/a/close"), system.show("POST /tickets/b/reject")

    def rivals(write):
        return [pair.second.request for pair in pairs_of(write)]

    assert close in rivals(edit)
    assert edit in rivals(close)
    assert (unrelated in rivals(edit)) == (pages == 1)


def test_a_request_is_held_before_it_loads_again_what_the_other_writes():
    def serve(system, path, fields):
        for number in 1, 2:
            at = len(system.calls) / 1000
            call = Call("", "web", "db", "SELECT FROM choirs", number)
            system.calls.append(Timed(call, at, at, form=7))
        system.write(path[1:], "1", name=path)

    system = PaperSystem(serve)
    writes = system.show("POST /choirs"), system.show("POST /singers")
    for write in writes:
        _, pair = pairs_of(write)
        assert [call.occurrence for call in points_of(pair, quick=True) if "SELECT" in call.name] == [2]
