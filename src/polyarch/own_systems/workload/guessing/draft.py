"""Drafts a ``polyarch.yaml`` from a system's files.  Nothing is started."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

from polyarch.own_systems.description import Description, chosen_front, possible_fronts
from polyarch.own_systems.workload.guessing.routes import guessed, guessed_writes, lookups
from polyarch.own_systems.workload.guessing.writes import ID
from polyarch.own_systems.workload.sending.logins import LOGIN

_MOST_WRITES = 12
_VISITS = """
# A write with a read-back shows whether confirmed work is lost.  Each visit is made by a new user, who keeps
# cookies and captured values.  Adapt this example:
#
# setup:                    # runs once; all users get its cookies and values
#   - 'POST /users {"name": "ada", "password": "example"}'
# visits:
#   order:
#     - ask: 'POST /login {"name": "ada", "password": "example"}'
#       capture: {token: "json:token"}      # or field:NAME, header:NAME, cookie:NAME, regex:PATTERN
#     - ask: >-
#         POST /orders {"name": "{unique}"} -H 'Authorization: Bearer {token}'
#       status: 201
#       read_back: >-
#         GET /orders/{unique} -H 'Authorization: Bearer {token}'

# Instead of read-backs: a request whose answer contains the {unique} values of all completed work.
# audit: GET /orders

# External services that yours call, so that they can be made to fail too.
# outside: [api.example.com:443]
"""


def draft(description: Description) -> str:
    """The settings that Polyarch would guess, with comments, and examples of what it cannot guess."""
    front, why = chosen_front(description)
    lines = ["# What Polyarch cannot read from your files.  Its services:"]
    for service in description.services:
        ports = ", ".join(map(str, service.published))
        facts = service.what, ports and f"publishes {ports}", "runs once" if service.completes else ""
        lines.append(f"#   {': '.join(filter(None, (service.name, ', '.join(filter(None, facts)))))}")
    lines += ["", f"# The service that users talk to, chosen because {why}.", f"front: {_quoted(front)}", ""]
    lines += [
        "# Single requests, guessed from the source.  A part that none reaches is not exercised.",
        "ask:",
    ]
    lines += [f"  - {_quoted(line)}" for line in guessed(description)]
    for name in (name for name in possible_fronts(description) if name != front):
        lines.append(f"  # {name} has a published port too.  If users talk to it directly:")
        others = (line.replace(" /", f" http://{name}/", 1) for line in guessed(description, name))
        lines += [f"  # - {_quoted(line)}" for line in others]
    if writes := list(_writes(description, front)):
        lines += [
            "",
            "# Writes, guessed from the source.  Once this file names any request, Polyarch sends only those",
            "# that it names.  Check the bodies and the places of the ids, and remove the comment signs.",
            "# visits:",
            *(f"#   {line}" for line in writes),
        ]
    return "\n".join(lines) + "\n" + _VISITS


def _writes(description: Description, front: str) -> Iterator[str]:
    """A visit for each write, with the read that probably finds it."""
    names = set[str]()
    for service in dict.fromkeys((front, *possible_fronts(description))):
        origin = "" if service == front else f"http://{service}"
        items, reads = lookups(description, service), guessed(description, service)
        for write in guessed_writes(description, service)[:_MOST_WRITES]:
            name = "-".join(re.findall(r"[A-Za-z]\w*", re.sub(r"\{.*?\}", "", write.path))) or "write"
            if name in names or LOGIN.search(write.path.rpartition("/")[2]):
                continue
            names.add(name)
            request = write.template()
            fields = (str(one).replace("@{unique}.txt", "@FILE") for one in request.form)
            yield f"{name}:"
            line = f"{write.method} {origin}{request.target} {request.body or ' '.join(fields)}"
            yield f"  - ask: {_quoted(line.strip())}"
            back = next(
                (one.replace(ID, "{id}") for one in items if one.rstrip("/") == f"{write.path}/{ID}"), ""
            )
            if back:
                yield '    capture: {id: "json:id"}'
            elif write.target.replace("{unique}", ID) in items or f"GET {write.target}" in reads:
                back = request.target if "unique" in request.placeholders else ""
            if back:
                yield f"    read_back: {_quoted(f'GET {origin}{back}')}"


def _quoted(text: str) -> str:
    text = text.replace("$", "$$")
    return f"'{text}'" if '"' in text and "'" not in text and text.isprintable() else json.dumps(text)
