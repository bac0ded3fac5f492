"""Recorded steps as the text of a ``polyarch.yaml``."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Sequence
from typing import Any

import yaml

from polyarch.own_systems.journeys.recording.links import route_words, unused

Step = dict[str, Any]
_LONG = 70
"""Length of a request from which it gets a short name."""
_COMMENTS = {
    "untested": "# The explorer could not make these writes. Remove each one that you add to the journey.\n",
    "setup": "# Runs once on each fresh copy.  All users begin with its cookies and captured values.\n",
    "journey": "# What was shown, in its order.  polyarch break tests each write from the state before it.\n",
    "visits": "# Each visit is made by a new user.  A read-back shows whether its write was lost.\n",
}


def visits_in(
    chains: Sequence[list[Step]], once: Sequence[Step], steps: Sequence[Step], taken: set[str]
) -> Step:
    """The settings for a load.  ``chains``: the steps of each visit.  ``once``: the writes that come first.
    ``steps``: all that work, among which are the sources of captures.  ``taken``: names of other visits."""
    visits: dict[str, Any] = {}
    wanted: set[str] = set()
    for chain in chains:
        method, target = chain[-1]["ask"].split()[:2]
        name = "-".join([method.lower(), *(route_words(target) or ["home"])])
        visits[unused(name, {*taken, *visits}, "-")] = [_for_a_load(step) for step in chain]
        wanted |= _names_in(chain) - {name for step in chain for name in step.get("capture", ())}
    setup: list[Step] = []
    for step in reversed(steps):
        if any(step is one for one in once) or wanted & {*step.get("capture", ())}:
            setup.insert(0, {**_without_journey_fields(step), "only": "visits"})
            wanted |= _names_in(step)
    return {"setup": setup, "visits": visits}


def _names_in(steps: object) -> set[str]:
    return {*re.findall(r"\{(\w+)\}", repr(steps))}


def _without_journey_fields(step: Step) -> Step:
    return {
        key: value for key, value in step.items() if key not in ("user", "writes", "eventually", "within")
    }


def _for_a_load(step: Step) -> Step | str:
    kept = _without_journey_fields(step)
    if len(kept["ask"]) > _LONG:
        kept = {"name": " ".join(kept["ask"].split()[:2]).partition("?")[0], **kept}
    return kept["ask"] if len(kept) == 1 else kept


class _Dumper(yaml.SafeDumper):  # type: ignore[misc]
    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        super().increase_indent(flow, False)

    def ignore_aliases(self, data: Any) -> bool:
        return True


def _scalar(dumper: _Dumper, text: str) -> yaml.Node:
    is_long = len(text) > 90 or ("'" in text and ": " in text)
    return dumper.represent_scalar("tag:yaml.org,2002:str", text.replace("$", "$$"), ">" if is_long else None)


_Dumper.add_representer(str, _scalar)


def dumped(value: Any) -> str:
    """YAML in which long requests are folded, and no dollar sign begins a variable."""
    return str(yaml.dump(value, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=90))


def merged(existing: str, new: dict[str, Any]) -> str:
    """The existing settings as they were written, with the new steps and visits after their own."""
    text = existing.replace("\r\n", "\n").rstrip() + "\n" if existing.strip() else ""
    text = re.sub(r"(?m)^\.\.\.\n\Z", "", text)  # it would end the document
    for key, value in new.items():
        if value:
            text = _with(text, key, value)
    return text.lstrip("\n")


def _with(text: str, key: str, value: Any) -> str:
    documents = [one for one in yaml.compose_all(text, yaml.SafeLoader) if isinstance(one, yaml.MappingNode)]
    if documents and documents[-1].flow_style:
        documents[-1].flow_style = False
        return _with(yaml.serialize_all(documents, Dumper=_Dumper, allow_unicode=True), key, value)
    entries = [pair for one in documents for pair in one.value if pair[0].value == key]
    if not entries:
        margin = " " * documents[-1].start_mark.column if documents else ""
        return text + textwrap.indent(f"\n{_COMMENTS[key]}{dumped({key: value})}", margin)
    name, node = entries[-1]
    if key in ("journey", "untested"):  # two would not make one
        return _with(
            text[: name.start_mark.index].replace(_COMMENTS[key], "") + text[node.end_mark.index :],
            key,
            value,
        )
    kind = yaml.SequenceNode if key == "setup" else yaml.MappingNode
    if isinstance(node, kind) and not node.flow_style:
        before = text[: node.end_mark.index].rstrip(" ")
        end = len(re.sub(r"(?m)(^(#.*)?\n)+\Z", "", before))  # such comments belong to the next field
        first = (node.value[0] if key == "setup" else node.value[0][0]).start_mark
        lines = [
            line
            for line in text.split("\n")[name.start_mark.line + 1 : first.line + 1]
            if re.match(r" *[^ #]", line)
        ]
        margin = " " * (len(lines[0]) - len(lines[0].lstrip()))
        return text[:end] + textwrap.indent(dumped(value), margin) + text[end:]
    whole = yaml.compose(dumped({key: value}), yaml.SafeLoader)
    whole.value[0][1].value[:0] = _entries(node, key)
    block: str = yaml.serialize(whole, Dumper=_Dumper, allow_unicode=True, width=90)
    return text[: name.start_mark.index] + block + text[node.end_mark.index :].lstrip(" ")


def _entries(node: yaml.Node, key: str) -> list[Any]:
    """Existing steps as items of a list, or existing visits with names."""
    if not node.value or node.tag.endswith(":null"):
        return []
    if key == "setup":
        return list(node.value) if isinstance(node, yaml.SequenceNode) else [node]
    if isinstance(node, yaml.MappingNode):
        return list(node.value)
    are_several = all(
        isinstance(one, yaml.SequenceNode)
        or (isinstance(one, yaml.MappingNode) and any(k.value == "steps" for k, _ in one.value))
        for one in node.value
    )
    visits = node.value if are_several else [node]
    return [(yaml.ScalarNode("tag:yaml.org,2002:str", f"visit-{n}"), one) for n, one in enumerate(visits, 1)]
