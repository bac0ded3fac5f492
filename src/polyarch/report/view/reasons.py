"""Says why operations have failed."""

from collections import Counter
from collections.abc import Sequence

from polyarch.experiment.recording.format import Run

_MEANINGS = {
    "broken": "a process failed in the middle of the call, so the work may be partly done",
    "no-index": "the index does not answer",
    "nobody-found": "the search reached no peer that has the key",
    "overloaded": "the server has too much to do",
    "refunded": "the transfer was undone",
    "session-lost": "the server does not know the session",
    "timeout": "no answer came in time",
    "unreachable": "a process that is needed was already down or cut off, so the call never arrived",
}
"""The meanings of the codes of failures."""


def reasons(run: Run, failed: Sequence[int], *, explained: bool) -> str:
    """The most frequent codes of some failed operations.  ``explained``: with their meanings."""
    counts = Counter(run.texts[run.operations.got[i]] for i in failed)
    codes = [code for code, _ in counts.most_common(2)]
    if not explained:
        return ", ".join(codes)
    return "; ".join(f"{code}: {_MEANINGS[code]}" if code in _MEANINGS else code for code in codes)
