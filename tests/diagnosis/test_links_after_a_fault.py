"""After a fault, people follow only the links that they have been given."""

import contextlib
import json
import uuid

import pytest
from paper_system import PaperSystem

from polyarch.diagnosis.checks.writes.kinds import faults


def survey(*, hides_errors=False):
    """A response is stored before its answers.  Whatever asks for an incomplete one crashes."""

    def serve(system, path, fields):
        responses = system.table("responses")
        if path == "/survey":
            token = str(uuid.UUID(int=hash((system.now, 1)) ** 2))
            with contextlib.suppress(*[ConnectionError] * hides_errors):
                system.write("responses", token=token, cents=7)
                system.write("answers", "8", cents=7)
                return {"confirm": f"/confirm/{token}", "response": "/responses/1", "answer": "/answers/8"}
            return {"sorry": True}
        if path == "/responses":
            return [f"/confirm/{response['token']}" for response in responses]
        return {} if system.table("answers") else 500

    return serve


def afterwards(serve, *later):
    system = PaperSystem(serve)
    link = json.loads(system.show("POST /survey").response.body)["confirm"]
    token = link.rpartition("/")[2]
    for line in later:
        system.show(line.format(token=token), {"response_id": token} if line == "POST /share" else None)
    findings = system.test(faults.KIND, quick=False, ways=["mute"]).record.findings
    [finding] = (finding for finding in findings if finding.kind == "partial")
    return finding.severity, finding.afterwards


@pytest.mark.parametrize(
    "line", ["GET /confirm/{token}", "GET /confirm?id={token}", "POST /share", "GET /answers/8"]
)
def test_nothing_is_said_of_what_only_the_failed_request_would_have_given(line):
    assert afterwards(survey(), line) == ("warning", "")  # a retry completes the work, and gives the link


def test_nothing_is_said_of_a_link_that_an_apparent_success_lacks():
    assert afterwards(survey(hides_errors=True), "GET /confirm/{token}") == ("error", "")


@pytest.mark.parametrize("line", ["GET /totals", "GET /responses/1"])
def test_a_page_that_anybody_can_ask_for_still_counts(line):
    assert afterwards(survey(), "GET /confirm/{token}", line) == ("error", f"Afterwards {line} answers 500.")


def test_a_link_counts_if_a_later_page_gives_it():
    said = afterwards(survey(), "GET /responses", "GET /confirm/{token}")
    assert said == ("error", "Afterwards GET /confirm/* answers 500.")


def comments(system, path, fields):
    """An API that answers with an id.  Editing a row that does not exist crashes."""
    if path == "/new":
        system.write("threads", "1", cents=7)
        system.write("comments", "1", cents=7)
        return {"id": 1}
    if not system.table("comments"):
        return 500
    system.write(path.split("/")[1], "1", cents=8 + len(fields))
    if "closes" in fields:
        system.write("threads", "1", cents=0)
    return {}


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("PUT /comments/1", ("warning", "")),
        ("PUT /threads/1", ("error", "Afterwards PUT /threads/1 answers 500.")),
    ],
)
def test_nobody_edits_a_row_whose_id_only_the_failed_request_would_have_given(line, said):
    system = PaperSystem(comments)
    system.show("POST /new")
    system.show(line)
    system.show("PATCH /comments/1", {"closes": True})
    findings = system.test(faults.KIND, quick=False, ways=["mute"]).record.findings
    assert [(one.severity, one.afterwards) for one in findings if one.request == "POST /new"] == [said]
