"""Questions about brokers."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown

ANSWERS: dict[str, Sequence[Shown]] = {
    "message_broker": (
        Shown(
            "The broker's power fails while events wait: how many acknowledged ones are lost, by how often "
            "its disk is synced?",
            "queue", "message_broker", "sync_interval=0,1,120",
            ("lost_events", "latency p50"), {"fault": "power:broker@6-7", "work": "0.04", "duration": "8"},
            columns=("sync each event", "sync every second", "sync every two minutes"),
            says="An acknowledged event is safe only once it is on disk: a power failure after six seconds "
            "loses {lost_events} waiting events if the broker syncs every two minutes, {lost_events@1} if "
            "it syncs every second, and {lost_events@0} if it syncs each event.",
        ),
        Shown(
            "Links lose a tenth of all messages: which events are missing, and which repeated?",
            "queue", "message_broker", "delivery=at-most-once,at-least-once,effectively-once",
            ("missing", "repeated", "latency p90"), {"fault": "loss:10%@0-9"}, "{}",
            says="At-most-once delivery loses {missing@0} events, at-least-once repeats {repeated@1}, and "
            "effectively-once repeats {repeated@2}.",
        ),
        Shown(
            "What does order cost?",
            "queue", "message_broker", "order=none,key,total",
            ("drain_s", "reordered", "reordered_in_key", "backlog"), {"rate": "400"},
            columns=("no order", "order by key", "total order"),
            says="The last event is processed {drain_s@0} after it was published without order, "
            "{drain_s@1} with order by key, and {drain_s@2} with total order.",
        ),
    ),
}  # fmt: skip
