"""The times of calls can be compared with that of the answer."""

from polyarch.diagnosis.copy.observing.wire_log import calls_in
from polyarch.runtimes.links.call_faults import Message, Point


def call(caller, begin, end):
    return [
        Message(Point(caller, "db", "SELECT", False, 1), begin, -1, 0),
        Message(Point(caller, "db", "SELECT", True, 1), end, 5, 1),
    ]


def times(messages, **more):
    return [(timed.begin, timed.end) for timed in calls_in("GET /", messages, {}, {}, 99, **more)]


def test_a_poller_that_calls_just_before_the_user_asks_does_not_make_the_page_seem_late():
    assert times([*call("worker", 7, 7.5), *call("web", 8.25, 8.5)], asked=8) == [(0, 0), (0.25, 0.5)]


def test_without_a_request_they_count_from_the_first_message():
    assert times([*call("worker", 7, 7.5), *call("web", 8.25, 8.5)]) == [(0, 0.5), (1.25, 1.5)]
