"""Writes the machines of a described application as a Mermaid flowchart."""

from __future__ import annotations

import itertools
import re

from polyarch.experiment.results.choice import Choice, Sized
from polyarch.report.choice.topology import groups, links, object_store
from polyarch.report.figures import counted

_SHAPES = {"primary": "[({})]", "standby": "[({})]", "replica": "[({})]", "queue": "[[{}]]"}


def _label(text: str) -> str:
    return '"' + re.sub(r"[^\w ,:+-]", lambda match: f"#{ord(match[0])};", text) + '"'


def mermaid(one: Sized, choice: Choice) -> str:
    """Solid arrows are requests; dotted ones are replication and monitoring."""
    lines, shared = ["flowchart TD", '  users(["users"])'], {"users": ["users"]}
    if "edge servers" in one.features:
        lines.append('  edge{{"CDN"}}')
        shared["edge"] = ["edge"]
    if one.objects:
        lines.append(f"  objects[({_label(object_store(one))})]")
        shared["objects"] = ["objects"]
    arrows = []
    for site, region in enumerate(one.regions or ("",)):
        nodes = dict(shared)
        title = (region or "One region") + f", {choice.zones} zones" * (choice.zones > 1)
        inside, outside = [], []
        if one.architecture == "functions":
            nodes["server"] = [f"server{site}"]
            inside.append(f'    server{site}["functions"]')
        for number, group in enumerate(groups(one, region)):
            nodes.setdefault(group.kind, []).append(node := f"{group.kind}{site}_{number}")
            label = f"{group.label}: {group.machines:,} x {counted(one.roles[group.role].cores, 'core')}"
            if group.kind == "monitor" and choice.zones == 2:
                outside.append(f"  {node}[{_label(f'{label}, at a third site')}]")
            else:
                inside.append(f"    {node}{_SHAPES.get(group.kind, '[{}]').format(_label(label))}")
        lines += [f"  subgraph region{site}[{_label(title)}]", *inside, "  end", *outside]
        shared["primary"] = nodes.get("primary", [])
        for source, target, has_requests in links(one, region):
            pairs = itertools.product(nodes[source], nodes[target])
            arrows += [f"  {a} {'-->' if has_requests else '-.->'} {b}" for a, b in pairs]
    return "\n".join([*lines, *dict.fromkeys(arrows)]) + "\n"
