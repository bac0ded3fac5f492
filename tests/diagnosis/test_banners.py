"""A one-time banner blocks no replicas, and nothing else passes for one."""

import pytest
from paper_moves import PaperMoves

AROUND_A_WRITE = "GET /note", "POST /note", "GET /note"


def flashing(words="your note was saved", *, stays=False):
    def handle(request):
        if request.line == "POST /note":
            request.memory["flash"] = words
            return "done"
        return f"notes {(request.memory.get if stays else request.memory.pop)('flash', '')}"

    return handle


def greeting(request):
    is_first, request.memory["seen"] = not request.memory, True
    return "notes" + " welcome back" * is_first


@pytest.mark.parametrize(
    ("handle", "journey"),
    [(flashing(), AROUND_A_WRITE), (flashing(), AROUND_A_WRITE * 5), (greeting, AROUND_A_WRITE[1:])],
    ids=["after a write", "after each of many", "after a start"],
)
def test_a_banner_is_only_a_warning(handle, journey):
    verdict = PaperMoves(handle, *journey).verdict("replicas")
    assert verdict.record.works == "yes"
    assert [(found.cause, found.severity) for found in verdict.findings] == [("banner-in-memory", "warning")]


@pytest.mark.parametrize(
    "handle", [flashing(stays=True), flashing("line of a report " * 20)], ids=["it stays", "it is a document"]
)
def test_other_words_in_memory_still_block(handle):
    row = PaperMoves(handle, *AROUND_A_WRITE).verdict("replicas").record
    assert (row.works, row.because) == ("no", "state lives in one process")


def test_a_copy_that_is_refreshed_after_its_use_is_no_banner():
    def handle(request):
        page = "notes" if request.rows else "notes heron"
        if request.line == "POST /note":
            request.rows.append("deleted")
            request.memory.clear()
            return "done"
        old, request.memory["page"] = request.memory.get("page", page), page
        return old

    assert PaperMoves(handle, *AROUND_A_WRITE).verdict("replicas").record.works == "no"
