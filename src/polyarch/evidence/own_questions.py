"""The commands that ask an architecture's question of the reader's own application."""

from __future__ import annotations

_ARCHITECTURES = {
    "replicas": (
        *("replicated", "highly_available", "stateful_servers", "soft_state", "signed_cookies"),
        "session_store",
    ),
    "read-replica": ("primary_backup",),
    "cdn": ("edges",),
    "functions": ("functions",),
}
_QUESTIONS = {
    "replicas": "Does your own application work on several servers?",
    "read-replica": "Does your own application work with a copy that lags?",
    "cdn": "Does your own application work behind edge servers?",
    "functions": "Does your own application work as functions?",
}


def own_question(architecture: str) -> str:
    """A question, and its command as an indented line.  Empty if ``break --as`` has no such architecture."""
    for move, names in _ARCHITECTURES.items():
        if architecture in names:
            return f"{_QUESTIONS[move]} Run this in its folder:\n\n    polyarch break . --browse --as {move}"
    return ""
