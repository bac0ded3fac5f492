"""The records and the calls of job libraries are transport.  Keys that only have their names are not."""

import json

import msgspec
import pytest

from polyarch.own_systems.instruments.feeds.feed import FAILED, RESULT, WAITING
from polyarch.own_systems.products.catalogue.rabbitmq.amqp import names_in
from polyarch.own_systems.products.catalogue.redis.job_libraries.library import Key
from polyarch.own_systems.products.catalogue.redis.job_libraries.records import JobRecords
from polyarch.runtimes.links.call_names import Namer
from polyarch.runtimes.links.protocols.names import SESSION

ID = "0b9d1c3e-5f6a-4b7c-8d9e-0a1b2c3d4e5f"
MESSAGE = {
    "body": "W10=",
    "headers": {"task": "shop.ship"},
    "properties": {"delivery_info": {}, "body_encoding": "base64", "delivery_tag": ID},
}
SIDEKIQ = json.dumps({"class": "ShipJob", "args": [], "jid": "4f2a"})


def key(name, value):
    if isinstance(value, dict):
        return Key(name, "hash", {field.encode(): text.encode() for field, text in value.items()})
    if isinstance(value, tuple):
        return Key(name, "zset", [word for member in value for word in (member.encode(), b"1")])
    if isinstance(value, str):
        return Key(name, "string", value.encode())
    return Key(name, type(value).__name__, [member.encode() for member in value])


def meta(status):
    return json.dumps({"status": status, "result": 1, "traceback": None, "date_done": "", "task_id": ID})


def rq_job(status):
    fields = dict.fromkeys(["created_at", "data", "origin", "enqueued_at"], "")
    return fields | {"status": status, "description": "shop.ship(7)"}


BULL_JOB = {"name": "ship", "data": "{}", "opts": "{}", "timestamp": "1", "finishedOn": "2"}
RECORDS = {
    "Celery": [
        ("_kombu.binding.celery", {"celery\x06\x16\x06\x16celery"}, []),
        ("celery", [json.dumps(MESSAGE)], [(WAITING, "shop.ship")]),
        ("unacked", {ID: json.dumps([MESSAGE, "", "celery"])}, [(WAITING, "shop.ship")]),
        ("unacked_index", (ID,), []),
        (f"celery-task-meta-{ID}", meta("FAILURE"), [(FAILED, "celery-task-meta")]),
        (f"celery-task-meta-{ID}", meta("SUCCESS"), [(RESULT, "celery-task-meta")]),
    ],
    "RQ": [
        ("rq:job:a", rq_job("finished"), []),
        ("rq:job:b", rq_job("started"), [(WAITING, "shop.ship")]),
        ("rq:job:c", rq_job("failed"), [(FAILED, "shop.ship")]),
        ("rq:job:d", rq_job("ready_to_enqueue"), [(WAITING, "shop.ship")]),
        ("rq:finished:default", ("a",), []),
        ("rq:rl-keys", {"mail"}, []),
        ("rq:rl:mail", {"concurrency": "2"}, []),
        ("rq:rl:mail:allowed", ("b",), []),
        ("rq:rl:mail:rate_limited", ("d",), []),
    ],
    "BullMQ": [
        ("bull:mails:meta", {"opts.maxLenEvents": "10000"}, []),
        ("bull:mails:id", "3", []),
        ("bull:mails:dn:ada", {"name": "ship", "data": "{}", "opts": "{}"}, [(WAITING, "ship")]),
        ("bull:mails:active", ["3"], [(WAITING, "bull:mails")]),
        ("bull:mails:1", BULL_JOB | {"returnvalue": "null"}, []),
        ("bull:mails:2", BULL_JOB | {"failedReason": "no"}, [(FAILED, "ship")]),
    ],
    "Sidekiq": [
        ("queue:default", [SIDEKIQ], [(WAITING, "ShipJob")]),
        ("retry", (SIDEKIQ,), [(WAITING, "ShipJob")]),
        ("dead", (SIDEKIQ,), [(FAILED, "ShipJob")]),
        ("stat:processed", "4", []),
        (f"it-{'4f2a' * 6}", {"ex": "1", "c": "7"}, []),
    ],
}
NAMESAKES = [
    key("celery", ["stalk"]),
    key("unacked", {"ada": "3"}),
    key("celery-task-meta-1", "5"),
    key("rq:job:1", {"status": "queued", "salary": "5"}),
    key("rq:worker:ada", {"wage": "5"}),
    key("bull:market:id", "3"),
    key("bull:mails:credit", "3"),
    key("queue:bakery", ["ada"]),
    key("it-department", {"budget": "5"}),
    key("rl:ada", {"requests": "5"}),
]


@pytest.mark.parametrize("library", RECORDS)
def test_only_the_jobs_in_a_librarys_records_are_reported(library):
    records = JobRecords()
    records.notice(key(name, value) for name, value, _ in RECORDS[library])
    for name, value, jobs in RECORDS[library]:
        assert records.jobs_in(key(name, value)) == jobs, name
    assert [own.name for own in NAMESAKES if records.jobs_in(own) is not None] == []


def test_names_alone_prove_no_library():
    own = [*NAMESAKES, key("stat:processed", "4"), key("rq:finished:default", ("a",))]
    records = JobRecords()
    records.notice(own)
    assert {records.jobs_in(each) for each in own} == {None}


def resp(*commands):
    words = [[word if isinstance(word, bytes) else word.encode() for word in command] for command in commands]
    return b"".join(
        b"*%d\r\n" % len(command) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in command)
        for command in words
    )


def named(*commands, reply=b"+OK\r\n"):
    namer = Namer(data := resp(*commands))
    return namer.request(data, new_turn=True), namer.is_delivery(reply)


def test_the_calls_of_celery_are_named_after_the_job():
    assert named(["LPUSH", "celery", json.dumps(MESSAGE)]) == ("enqueue shop.ship", False)
    held = ["HSET", "unacked", ID, json.dumps([MESSAGE, "", "celery"])]
    assert named(["MULTI"], ["ZADD", "unacked_index", "1", ID], held, ["EXEC"]) == (SESSION, True)
    assert named(["ZREM", "unacked_index", ID], ["HDEL", "unacked", ID]) == ("finish shop.ship", False)
    assert named(["SETEX", f"celery-task-meta-{ID}", "9", meta("SUCCESS")]) == (SESSION, False)


def test_the_calls_of_rq_are_named_after_the_job():
    job = ["HSET", "rq:job:k", "description", "shop.ship('ada')", "enqueued_at", "1"]
    assert named(job, ["RPUSH", "rq:queue:default", "k"]) == ("enqueue shop.ship", False)
    assert named(["HSET", "rq:job:k", "status", "started"]) == (SESSION, True)
    assert named(["EXPIRE", "rq:job:k", "9"], ["ZREM", "rq:wip:default", "k:1"]) == (
        "finish shop.ship",
        False,
    )
    assert named(["INCR", "credit"], job, ["RPUSH", "rq:queue:default", "k"])[0] == "INCR credit"


def test_the_calls_of_bullmq_and_sidekiq_are_named_after_the_job():
    keys = ["3", "q:mails:wait", "q:mails:meta"]
    add = ["EVALSHA", "ab", *keys, "q:mails:id", msgspec.msgpack.encode(["q:mails:", "", "ship"])]
    assert named(add) == ("enqueue ship", False)
    poll = ["EVALSHA", "cd", *keys, "q:mails:active"]
    job = b"*4\r\n" + resp(["name", "ship", "opts", "{}"]) + b"$1\r\n7\r\n:0\r\n:0\r\n"
    assert named(poll, reply=b"*4\r\n:0\r\n:0\r\n:0\r\n:0\r\n") == (SESSION, False)
    assert named(poll, reply=job) == (SESSION, True)
    assert named([*poll, "7", "1", "returnvalue", "null"])[0] == "finish ship"
    assert named(["SADD", "queues", "default"], ["LPUSH", "queue:default", SIDEKIQ])[0] == "enqueue ShipJob"
    assert named(["BRPOP", "queue:default", "2"], reply=resp(["queue:default", SIDEKIQ]))[1]


@pytest.mark.parametrize(
    "line",
    ["EVALSHA 4f2a 1 retry 1799037838.85", "ZRANGEBYSCORE schedule -inf 1799037838.85 LIMIT 0 1",
     "SCARD processes", "INCRBY stat:failed 0", "EXPIRE stat:failed:2027-01-04 60",
     "SADD processes box:17:0123456789ab", "UNLINK box:17:0123456789ab:workers",
     "RPOP box:17:0123456789ab-signals"],
)  # fmt: skip
def test_an_idle_sidekiq_makes_no_calls(line):
    assert named(line.split())[0] == SESSION


@pytest.mark.parametrize(
    "line",
    ["ZADD schedule 1799037838.85 dentist", "SADD processes payroll",
     "LPUSH celery stalk", "HINCRBY unacked ada 1", "HINCRBY rq:job:1 salary 5", "HSET rq:worker:ada wage 5",
     "INCR bull:market:id", "INCR stat:processed", "RPUSH rq:queue:bakery ada", "SET celery-task-meta-x 5"],
)  # fmt: skip
def test_a_write_to_a_namesake_stays_the_applications_call(line):
    assert named(line.split())[0].split()[0] == line.split()[0]


def method(content):
    return b"\1\0\1" + len(content).to_bytes(4) + content + b"\xce"


def test_on_rabbitmq_only_celerys_tasks_are_calls_and_its_queue_of_results_is_not_read():
    publish, namer = method(b"\0\x3c\0\x28" + bytes(5)), Namer(b"AMQP\0\0\x09\x01")
    task = b"\x04langS\0\0\0\2py\x04taskS\0\0\0\x09shop.ship"
    result = json.dumps({"status": "SUCCESS", "traceback": None, "children": [], "task_id": ID}).encode()
    names = [namer.request(publish + rest, new_turn=True) for rest in (task, result, b'{"task_id": "7"}')]
    assert names == ["enqueue shop.ship", SESSION, "basic.publish"]
    declare = b"\0\x32\0\x0a\0\0\x24" + ID.replace("-4b7c", "-3b7c").encode()
    assert [len(names_in(method(declare + flags))) for flags in (b"\x0a", b"\x02")] == [0, 1]
