"""What a request costs is read from what went over the wires."""

from __future__ import annotations

from polyarch.diagnosis.oracle.usual.costs import cost_of, repeated_writes, service_of
from polyarch.runtimes.links.ledger import Exchange


def call(source: str, target: str, start: float, end: float, what: str = "", **more: object) -> Exchange:
    values = {"port": 80, "sent": 100, "received": 200, "status": 200, "trace": "", "parent": "", **more}
    values.setdefault("connection", int(start * 1e6))
    return Exchange(source=source, target=target, what=what, start=start, end=end, **values)  # type: ignore[arg-type]


def order(at: float = 0.0, user: int = 7) -> tuple[float, list[Exchange]]:
    """A shop that asks for a user, and then for a product."""
    return 0.010, [
        call("client", "shop-0", at, at + 0.010, f"GET /order/{user}"),
        call("shop-0", "users-0", at + 0.001, at + 0.004, f"GET /users/{user}"),
        call("shop-0", "products-1", at + 0.005, at + 0.007, "GET /products/3"),
    ]


def test_calls_are_counted_by_kind_whatever_their_values_and_whichever_replica_answers():
    cost = cost_of("GET /order/{1-9}", [order(0.0, 7), order(1.0, 8)], {"shop": 4.0, "users": 0.01})
    assert (cost.samples, cost.round_trips, cost.bytes, cost.latency_ms) == (2, 3, 900, 10)
    assert [(c.source, c.target, c.what, c.count) for c in cost.calls] == [
        ("client", "shop", "GET /order/N", 1),
        ("shop", "users", "GET /users/N", 1),
        ("shop", "products", "GET /products/N", 1),
    ]
    assert cost.processor_ms == {"shop": 4.0}


def test_a_service_s_own_time_is_what_it_does_not_wait_for_others():
    steps = cost_of("order", [order()], {}).steps
    assert [(s.depth, s.target, s.own_ms) for s in steps] == [
        (0, "shop", 5),
        (1, "users", 3),
        (1, "products", 2),
    ]


def test_calls_at_the_same_time_are_waited_for_once():
    both = [
        call("client", "shop-0", 0.0, 0.010),
        call("shop-0", "users-0", 0.001, 0.005),
        call("shop-0", "products-0", 0.001, 0.004),
    ]
    cost = cost_of("order", [(0.010, both)], {})
    assert cost.steps[0].own_ms == 6
    assert not cost.hints


def test_calls_one_after_the_other_are_a_hint_with_what_it_would_save():
    hints = cost_of("order", [order()], {}).hints
    assert hints == (
        "shop calls users and products one after the other; if neither needs the other's answer, "
        "calling both at once would save up to 2.0 ms",
    )


def test_a_query_for_each_row_is_a_hint():
    rows = [call("client", "shop-0", 0.0, 0.1)]
    rows += [
        call("shop-0", "db-0", 0.001 * i, 0.001 * i + 0.0005, "SELECT name", connection=1)
        for i in range(1, 13)
    ]
    (hint,) = cost_of("list", [(0.1, rows)], {}).hints
    assert hint.startswith("shop sends SELECT name to db 12 times for each request")


def test_a_new_connection_for_every_call_is_a_hint_and_a_kept_one_is_not():
    def samples(kept: bool) -> list[tuple[float, list[Exchange]]]:
        return [
            (0.01, [
                call("client", "shop-0", float(i), i + 0.01),
                call("shop-0", "users-0", i + 0.001, i + 0.002, connection=1 if kept else i + 5),
            ])
            for i in range(4)
        ]  # fmt: skip

    assert cost_of("x", samples(kept=True), {}).hints == ()
    assert cost_of("x", samples(kept=False), {}).hints == (
        "shop opens a new connection to users for every call; it could keep one",
    )


def test_what_cannot_be_counted_is_said():
    cost = cost_of("x", [(0.01, [call("client", "web-0", 0.0, 0.01, protocol="HTTP/2")])], {})
    assert cost.unseen == ("client to web: HTTP/2, whose connections carry several requests at a time",)


def test_a_process_belongs_to_its_service():
    assert [service_of(name) for name in ("users-0", "my-db-12", "client")] == ["users", "my-db", "client"]


def test_a_replica_that_takes_over_the_others_share_has_not_been_sent_a_retry():
    def post(target):
        return [call("client", "lb-0", 0, 1, "POST /"), call("lb-0", target, 0.1, 0.9, "POST /")]

    costs = [cost_of("POST /", [(1, post("a-0")), (1, post("b-0"))], {})]
    asked, replicas = ["POST /"] * 10, {"a": "a", "b": "a"}
    assert not repeated_writes(costs, asked, post("b-0") * 10, replicas)
    said = repeated_writes(costs, asked, (post("a-0") + post("b-0")) * 10, replicas)
    assert said == "lb sent POST / to a or b 20 times instead of 10"
