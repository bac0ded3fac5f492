"""A web trace reads the same however it was saved, in bounded memory, and no line is dropped silently."""

import gzip
import json
import tracemalloc

import pytest

import polyarch as pa
from polyarch.core.text_files import text_lines
from polyarch.jobs.pages import PagesJob
from polyarch.jobs.workload import web_log
from polyarch.own_systems.requests.formats import har_and_logs

TABLE = "second,method,path,status,bytes\n1,GET,/é,200,1839\n2,GET,/gone,404,9\n3.5,GET,/é,304,\n"
READ = [(0.0, "/%C3%A9", 1839), (2.5, "/%C3%A9", 0)]
LINE = 'h - - [01/Aug/1995:00:00:01 -0400] "GET /a/{} HTTP/1.0" 200 {}\n'


@pytest.fixture
def file(tmp_path):
    return tmp_path / "site.log"


@pytest.mark.parametrize(
    "saved",
    [
        "".join('"' + line.replace(",", '","') + '"\r\n' for line in TABLE.split()).encode("utf-8-sig"),
        TABLE.replace(",", ";").replace("3.5", "3,5").replace("1839", "1.839").encode("cp1252"),
        TABLE.replace(",", "\t").replace("200", "200.0").encode("utf-16"),
        ("My site\n\n" + TABLE.replace("\n", "\n,,,,\n")).encode(),
        TABLE.replace(",GET,", ", get , https://example.org").replace("\n", "\r").encode(),
        gzip.compress(TABLE.encode()),
    ],
    ids=["quoted", "semicolons", "tabs", "empty rows", "typed", "compressed"],
)
def test_a_table_reads_the_same_however_it_was_saved(file, saved):
    file.write_bytes(saved)
    assert list(web_log.requests(file)) == READ


@pytest.mark.parametrize(
    "line",
    [
        lambda at, path, code, n: {
            "time": at,
            "request": f"GET {path} HTTP/1.1",
            "response": code,
            "bytes": n,
        },
        lambda at, path, code, n: {
            "time": 1.7e12 + 1000 * at,
            "req": {"method": "GET", "url": path, "size": 5},
            "res": {"statusCode": code, "bytes": n},
        },
    ],
)
def test_json_fields_have_several_names(file, line):
    rows = (1, "/é", 200, 1839), (2, "/gone", 404, 9), (3.5, "/é", 304, 0)
    file.write_text("\n".join(json.dumps(line(*row)) for row in rows))
    assert list(web_log.requests(file)) == READ


def test_the_user_is_told_what_is_left_out_or_assumed(file, capsys):
    file.write_text(
        'starting\n{"ts": 1, "method": "GET", "path": "/", "rc": 404}\n'
        + LINE.format(1, 9).replace("GET", "PUT")
    )
    pa.run("edges", on="sim", trace=file)
    said = capsys.readouterr().err
    for reason in ("holds no request", "holds the status", "holds the size", "only a GET"):
        assert said.count(reason) == 1


def test_large_objects_are_cut_and_replayed_more_slowly(file):
    file.write_text(LINE.format(1, 900_000_000) * 3)
    job = PagesJob(changes=0.0)
    assert job.replay_seconds(file) == 6
    assert job.trace_notes[0].startswith("3 lines are cut to 10 MB")


def test_a_compressed_log_is_never_in_memory_as_a_whole(file):
    file.write_bytes(gzip.compress(b"a\n") + gzip.compress(b"x" * 10**6) * 200)
    tracemalloc.start()
    try:
        with pytest.raises(ValueError, match="line 2: too long"):
            list(text_lines(file))
        assert tracemalloc.get_traced_memory()[1] < 30e6
    finally:
        tracemalloc.stop()


def test_shares_and_times_stay_right_beyond_what_is_kept(file, monkeypatch):
    monkeypatch.setattr(har_and_logs, "_MOST_KEPT", 2)
    file.write_text("".join(LINE.format(n, 1) for n in (1, 2, 3, "b")))
    found = har_and_logs.from_log(har_and_logs.lines_of(file), [])
    assert {one.target: one.weight for one in found} == {"/a/{1-2}": 0.75, "/a/b": 0.25}
    assert [at for at, _ in har_and_logs.arrivals(file)] == [0, 0.5, 1, 1]
