"""A function of the API passes each of its options on in a record."""

import dataclasses
import inspect

import pytest

import polyarch as pa
from polyarch.core.durations import parse_duration
from polyarch.experiment.settings.options import Conditions


@pytest.mark.parametrize("verb", ["run", "calibrate", "compare", "scale", "place", "transparency"])
def test_no_condition_is_dropped(monkeypatch, verb):
    def stop(conditions):
        raise SystemExit(vars(conditions))

    monkeypatch.setattr(Conditions, "__post_init__", stop)
    keywords = inspect.signature(getattr(pa, verb)).parameters
    given = {field.name: field.name for field in dataclasses.fields(Conditions) if field.name in keywords}
    with pytest.raises(SystemExit) as stopped:
        getattr(pa, verb)("kv", "raft", **given)
    assert given.items() <= stopped.value.code.items()


def test_a_duration_may_be_in_minutes_or_hours():
    assert [parse_duration(word) for word in ("2min", "1.5h", "2ms")] == [120, 5400, 0.002]
