"""HTML as a flat list of tags.

lxml reads it without building a tree.  Its trees silently end at a depth of 2,048, which a long list reaches
if each row leaves a tag open."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec


class Tag(msgspec.Struct, gc=False):
    """A start tag such as ``form`` or an end tag such as ``/form``, with the text up to the next tag."""

    name: str
    attributes: Mapping[str, str]
    text: str = ""

    def get(self, attribute: str) -> str:
        """The value of an attribute, or an empty string."""
        return self.attributes.get(attribute) or ""


def tags_of(page: bytes) -> list[Tag]:
    """The tags of a page in UTF-8, in their order.  Tags that the page only implies are among them."""
    from lxml import etree

    if not page:
        return []
    parser = etree.HTMLParser(target=_Collector(), encoding="utf-8", huge_tree=True)
    tags: list[Tag] = etree.fromstring(page, parser)
    return tags


class _Collector:
    """The target of lxml's parser, which delivers a text in several pieces."""

    def __init__(self) -> None:
        self._tags = [Tag("", {})]
        self._pieces: list[str] = []
        self.data = self._pieces.append

    def start(self, name: str, attributes: Mapping[str, str]) -> None:
        if self._pieces:
            self._tags[-1].text = "".join(self._pieces)
            self._pieces.clear()
        self._tags.append(Tag(name, attributes))

    def end(self, name: str) -> None:
        self.start(f"/{name}", {})

    def close(self) -> list[Tag]:
        self._tags[-1].text = "".join(self._pieces)
        tags, self._tags = self._tags, []  # lxml keeps its target until the next garbage collection
        return tags
