"""What a person sees on a page: its links, its forms, and its complaints."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator, Sequence

from lxml import etree

from polyarch.core import Response
from polyarch.own_systems.journeys.exploring import hints
from polyarch.own_systems.journeys.exploring.addresses import own_target
from polyarch.own_systems.journeys.exploring.forms import Element, Form, forms_in, text_of

_QUOTED_PATH = re.compile(r"""["'](/[a-z][\w/.=?&-]*)["']""")
_SCRIPTED_WRITE = re.compile(
    r"""fetch\(\s*["'`](/[\w/.-]*)[^)]{0,200}?method:\s*["'](?:POST|PUT|PATCH|DELETE)"""
    r"""|\.(?:post|put|patch|delete)\(\s*["'`](/[\w/.-]*)""",
    re.IGNORECASE,
)
_CONTROLS = ("input", "select", "textarea")
_NEAR = 3
"""The most fields beside a complaint that it can be about."""


class Page:
    """An answer at the end of its redirects.  One that is not HTML has no links and no forms."""

    def __init__(self, target: str, response: Response) -> None:
        self.target, self.response, self.status = target, response, response.status
        root = None
        if "html" in response.content_type and response.body.strip():
            root = etree.fromstring(response.body, etree.HTMLParser(encoding="utf-8", huge_tree=True))
        self.root: Element = etree.Element("html") if root is None else root

    @functools.cached_property
    def forms(self) -> list[Form]:
        """The forms that write."""
        return forms_in(self.root, self.target)

    @property
    def title(self) -> str:
        """The text of its title."""
        return str(self.root.findtext(".//title") or "")

    @property
    def language(self) -> str:
        """The language that it declares."""
        return str(self.root.get("lang", ""))

    @property
    def asks_for_a_login(self) -> bool:
        """Whether it has a login form."""
        return any(form.is_login for form in self.forms)

    @property
    def offers_a_logout(self) -> bool:
        """Whether it seems to be shown to somebody who has logged in."""
        offers = self.root.xpath("//a/@href | //a/@data-url | //form/@action | //a/text() | //button/text()")
        return any(map(hints.LOGS_OUT.search, offers))

    def links(self) -> list[str]:
        """The targets of its anchors and search forms, and those that it gives to its scripts."""
        addresses = self.root.xpath(
            "//a/@href | //form[not(@method) or @method='get' or @method='GET']/@action | //@hx-get"
            " | //@*[starts-with(name(), 'data-') and (contains(name(), 'url') or contains(name(), 'href'))]"
        )
        for script in self.root.iter("script"):
            addresses += _QUOTED_PATH.findall(script.text or "")
        targets = (
            own_target(self.target, one) for one in dict.fromkeys(addresses) if one[:1] not in ("", "#")
        )
        return [target for target in targets if target and not hints.ASSET.search(target.partition("?")[0])]

    def scripted_writes(self) -> Iterator[str]:
        """The targets to which it writes without a form."""
        addresses = self.root.xpath(
            "//*[not(self::form)]/@*[name()='hx-post' or name()='hx-put' or name()='hx-delete']"
            " | //a[@data-method or @data-turbo-method]/@href | //button/@data-url"
        )
        for script in self.root.iter("script"):
            addresses += ["".join(groups) for groups in _SCRIPTED_WRITE.findall(script.text or "")]
        return filter(None, (own_target(self.target, address) for address in addresses))

    def complaints(self, before: Page | None = None) -> list[Element]:
        """The error messages that were not yet on the page ``before``."""
        known = {text_of(element) for element in before.complaints()} if before else set()
        found = []
        for element in self.root.xpath(
            "//body//*[@class or @id][not(self::a or self::button or self::form)]"
        ):
            marks = f"{element.get('class', '')} {element.get('id', '')}"
            if not hints.ERROR.search(marks) or re.search("success|updated", marks):
                continue
            is_a_message = hints.NOTICE.search(marks) or not element.xpath(".//button | .//a")
            text = text_of(element)
            if is_a_message and re.search(r"\w{3}", text) and text not in known:
                found.append(element)
        return found

    def blamed_fields(self, form: Form, complaints: Sequence[Element], said: str) -> set[str]:
        """The fields that are marked as wrong, that stand beside a complaint, or that the text names."""
        blamed = set()
        for control in self.root.iter(*_CONTROLS):
            if control.get("aria-invalid") == "true" or hints.ERROR.search(control.get("class", "")):
                blamed.add(control.get("name"))
        for complaint in complaints:
            for around in [complaint, *complaint.iterancestors()][:3]:
                if controls := [*around.iter(*_CONTROLS)]:
                    blamed.update(control.get("name") for control in controls if len(controls) <= _NEAR)
                    break
        blamed &= {field.name for field in form.fields}
        for field in form.fields if not blamed else ():
            names = _letters(field.name), _letters(field.label)
            if any(len(name) > 2 and name in _letters(said) for name in names):
                blamed.add(field.name)
        return blamed


def _letters(text: str) -> str:
    return re.sub(r"[\W_]", "", text.lower())
