"""Background work and replicas are told by their behaviour, and long answers are cut."""

from rich.console import Console

from polyarch.diagnosis.oracle.usual.reach import Reach
from polyarch.report.document import Document, Grid
from polyarch.report.own_system.shortening import shortened
from polyarch.report.table import shown
from polyarch.runtimes.links.ledger import Exchange


def call(source, target, what, seconds=0.03):
    return Exchange(source, target, 1, what, 0.0, seconds, 1, 1, 0, "", "", 0)


PAGE = call("client", "web-0", "GET /")


def test_chores_that_never_repeat_a_call_are_not_a_requests():
    chores = [call("web-0", "db-0", f"EXISTS {letter}") for letter in "abcdefghijkl"]
    samples = [[PAGE, chore] for chore in chores[6:]] + [[PAGE]] * 40
    assert Reach(chores[:6], 1.5).own(samples) == [[PAGE]] * 46
    assert Reach([], 1.5).own(samples) == samples


def test_a_poll_during_every_slow_request_is_not_its_own():
    slow, poll = call("client", "web-0", "GET /", 1.0), call("web-0", "db-0", "SELECT 1")
    assert Reach([poll] * 3, 1.5).own([[slow, poll, poll]] * 4) == [[slow]] * 4
    assert Reach([poll] * 3, 1.5).own([[PAGE, poll]] * 4) == [[PAGE, poll]] * 4


def test_replicas_take_turns_at_one_kind_of_request():
    one, two = (call("web-0", f"service{n}-0", "GET /") for n in (1, 2))

    def are_replicas(**kinds):
        reach = Reach([], 1.5)
        for kind, samples in kinds.items():
            reach.learn(kind, [[PAGE, *calls] for calls in samples] * 5)
        return reach.take_turns("service1", "service2")

    assert are_replicas(home=[[one], [two]])
    assert not are_replicas(home=[[one, two]])
    assert not are_replicas(books=[[one]], authors=[[two]])


def test_the_answer_about_twenty_services_fits_its_lines():
    findings = [
        row for n in range(20) for row in (["stuck", f"s{n} " * 900], ["", "polyarch run " + "x" * 900])
    ]
    grids = [
        Grid("Findings", ["", ""], findings, words=True),
        Grid("Parts", ["part", "killed"], [[f"s{n}", "down"] for n in range(20)]),
        *(Grid(f"GET /{n}", [""], [["a call"]] * 30) for n in range(40)),
    ]
    whole = Document(title="t", brief=grids, answer=["A long sentence. " * 9] * 40, warnings=["w " * 41] * 40)
    console = Console(width=80)
    with console.capture() as captured:
        for part in shown(shortened(whole, 80, 60), 80):
            console.print(part, crop=False)
    lines = captured.get().splitlines()
    assert len(lines) <= 60
    assert lines[3] == "Findings"
    assert all(text in captured.get() for text in ("Parts", "x" * 900, "--full"))
