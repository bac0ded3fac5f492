"""Drafts a ``polyarch.yaml`` from a system's files.  Nothing is started."""

from __future__ import annotations

import json

from polyarch.own_systems.description import Description, chosen_front, possible_fronts
from polyarch.own_systems.workload.routes import guessed

__all__ = ["draft"]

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
    return "\n".join(lines) + "\n" + _VISITS


def _quoted(text: str) -> str:
    return json.dumps(text.replace("$", "$$"))
