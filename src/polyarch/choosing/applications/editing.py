"""Changes single values in the text of a description, and keeps its comments and its form."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence

import yaml

from polyarch.choosing.applications.description import Application
from polyarch.choosing.applications.quantities import RATE, ZONES
from polyarch.choosing.applications.targets import target_of


def rate_text(rate: float) -> str:
    """A rate as a description states it."""
    return f"{rate:.8g}" if rate >= 0.1 else f"{max(1.0, rate * 86_400):.8g}/day"


def controls_of(application: Application) -> dict[str, str]:
    """The values that ``edited`` can change."""
    return {
        "rate": rate_text(application.rate),
        "zones": str(application.zones),
        "survive": "any" if application.survive else "none",
        "expect": "\n".join(application.expect),
    }


def edited(text: str, application: Application, key: str, value: str) -> str:
    """The text of an application with another ``rate``, ``zones``, ``survive`` or ``expect``, which has one
    target a line.  The average follows the rate in proportion."""
    if key == "zones":
        return _with_value(text, key, str(ZONES.parse(key, value)))
    if key == "survive":
        return _with_value(text, key, "any" if value == "any" else "none")
    if key == "expect":
        targets = [one.strip() for one in re.split(r"\n|, ", value) if one.strip()]
        return _with_value(text, key, _list([target_of(one, application).text for one in targets]))
    rate = RATE.parse("rate", value)
    if "average" not in application.defaults:
        average = min(rate, float(f"{rate * application.load_factor:.6g}"))
        text = _with_value(text, "average", rate_text(average))
    return _with_value(text, "rate", rate_text(rate))


def _list(texts: Sequence[str]) -> str:
    words = (
        one if re.fullmatch(r"\w[\w.<>=% $-]*", one) else json.dumps(one, ensure_ascii=False) for one in texts
    )
    return f"[{', '.join(words)}]"


def _with_value(text: str, key: str, value: str) -> str:
    # As the reader sees it, but with every character in its place.
    plain = re.sub(r"(?m)^`(?=``)", "#", text).replace("\N{NO-BREAK SPACE}", " ").replace("\t", " ")
    roots = yaml.compose_all(re.sub(r"(?<=\d),(?=\d)", "_", plain), yaml.SafeLoader)
    top = next(root for root in roots if isinstance(root, yaml.MappingNode))
    for name, node in top.value:
        if name.value == key:
            is_block = isinstance(node, yaml.SequenceNode) and not node.flow_style
            start, end = name.end_mark.index, (node.value[-1] if is_block else node).end_mark.index
            if end < start or text[node.start_mark.index :].startswith("&"):
                raise ValueError(f"{key} uses a YAML anchor, so change it in the description")
            return f"{text[:start]}: {value}{text[end:]}"
    mark = next((name for name, _ in top.value if name.value == "requests"), top.value[0][0]).start_mark
    separator = ", " if top.flow_style else "\n" + " " * mark.column
    return f"{text[: mark.index]}{key}: {value}{separator}{text[mark.index :]}"
