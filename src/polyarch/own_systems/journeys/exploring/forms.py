"""HTML forms, and what a person enters into them."""

from __future__ import annotations

import base64
import dataclasses
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any
from urllib.parse import urlencode

from urllib3 import encode_multipart_formdata

from polyarch.own_systems.journeys.exploring import hints
from polyarch.own_systems.journeys.exploring.addresses import own_target, route_of
from polyarch.own_systems.journeys.exploring.values import Account, Values, columns_of

Element = Any
"""An element of lxml's tree."""
Pair = tuple[str, str]
_Upload = tuple[str, bytes, str]

_PIXEL = base64.b64decode(
    "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAIAAACQd1PeAAAADElEQVR4nGP4z8AAAAMBAQDJ/pLvAAAAAElFTkSuQmCC"
)
_HTMX = ("post", "put", "patch", "delete")
_MOST_BUTTONS, _MOST_ACTIONS = 6, 12
_FEW_FIELDS = 6
"""In a smaller form, a single checkbox is probably what the form is about."""


def text_of(element: Element) -> str:
    """The visible text of an element, on one line."""
    return " ".join(" ".join(element.itertext()).split())


@dataclasses.dataclass
class Field:
    """The controls of a form that share a name."""

    name: str
    kind: str
    """The type of an input, or ``select`` or ``textarea``."""
    label: str
    controls: list[Element]

    @property
    def value(self) -> str:
        """The text that the page has filled in."""
        first = self.controls[0]
        return str(
            (first.text or "").removeprefix("\n") if self.kind == "textarea" else first.get("value", "")
        )

    def has(self, attribute: str) -> bool:
        """Whether it has an attribute such as ``required``."""
        return attribute in self.controls[0].attrib

    @property
    def is_typed(self) -> bool:
        """Whether a person types its value."""
        return self.kind not in ("hidden", "checkbox", "radio", "select", "file")


@dataclasses.dataclass
class Form:
    """A form with one of its buttons, and with one choice from its menu of actions."""

    page: str
    method: str
    action: str
    fields: list[Field]
    pressed: list[Pair]
    caption: str
    is_multipart: bool
    headers: dict[str, str]
    """Those that htmx would add."""

    @property
    def name(self) -> str:
        """Its route, and the values that choose what it does."""
        hidden = (field for field in self.fields if field.kind == "hidden")
        verbs = [field.value for field in hidden if re.search("action|method|^op$", field.name)]
        pressed = [value if name in ("action", "op") else name for name, value in self.pressed]
        details = route_of(" ".join(filter(None, [*verbs, *pressed])))
        return f"{self.method} {route_of(self.action).partition('?')[0]}" + (
            f" ({details})" if details else ""
        )

    @property
    def key(self) -> tuple[str, ...]:
        """What the same form has in common on all pages, whichever rows it lists."""
        visible = (field for field in self.fields if field.kind not in ("hidden", "checkbox"))
        return self.name, *sorted({re.sub(r"\d+", "", field.name) for field in visible})

    @property
    def field_names(self) -> set[str]:
        """The names of the fields that a person sees."""
        return {field.name for field in self.fields if field.kind != "hidden"}

    @property
    def signature(self) -> tuple[str, ...]:
        """What tells it from other forms with its key, such as surveys with numbered questions."""
        return self.name, *sorted(self.field_names)

    @property
    def words(self) -> str:
        """The text that tells what it is for."""
        return f"{self.name} {self.caption}"

    @property
    def passwords(self) -> int:
        """The number of its password fields."""
        return sum(field.kind == "password" for field in self.fields)

    @property
    def is_login(self) -> bool:
        """Whether it asks for a name and a password, and for little else."""
        typed = sum(field.is_typed for field in self.fields)
        has_another_purpose = hints.SIGNS_UP.search(self.words) or hints.ENDS.search(self.words)
        return self.passwords == 1 and typed == 2 and not has_another_purpose

    @property
    def is_sign_up(self) -> bool:
        """Whether it seems to create an account."""
        return bool(
            self.passwords and not self.is_login and hints.SIGNS_UP.search(f"{self.words} {self.page}")
        )


def forms_in(root: Element, page: str) -> list[Form]:
    """The forms of a page that write to the application."""
    labels = {label.get("for"): text_of(label)[:40] for label in root.iter("label") if label.get("for")}
    outside = root.xpath("//*[@form]")
    found: dict[tuple[str, ...], Form] = {}
    for element in root.iter("form"):
        attached = [control for control in outside if control.get("form") == element.get("id")]
        for form in _variants(element, attached, labels, page):
            found.setdefault(form.signature, form)
    return [*found.values()]


def _variants(
    form: Element, attached: Sequence[Element], labels: dict[str, str], page: str
) -> Iterator[Form]:
    method = next((verb for verb in _HTMX if form.get(f"hx-{verb}")), form.get("method", "").lower())
    if method not in _HTMX:
        return
    fields: dict[tuple[str, bool], Field] = {}
    headers = _htmx_headers(form) if form.get(f"hx-{method}") else {}
    buttons = []
    for control in *form.iter("input", "select", "textarea", "button"), *attached:
        name, kind = control.get("name", ""), _kind_of(control)
        if "disabled" in control.attrib or "__prefix__" in name:  # Django's template for a further row
            continue
        if kind == "submit":
            buttons.append(control)
        elif name and kind not in ("button", "reset", "image"):
            label = f"{labels.get(control.get('id'), '')} {control.get('placeholder', '')}"
            field = fields.setdefault((name, kind == "hidden"), Field(name, kind, label, []))
            field.controls.append(control)
    menu = fields.pop(("action", False), None) if _is_a_menu(fields.get(("action", False))) else None
    choices = [[("action", value)] for value in _offered(menu)[:_MOST_ACTIONS]] if menu else [[]]
    for button in buttons[:_MOST_BUTTONS] or [form.makeelement("button")]:
        address = button.get("formaction") or form.get(f"hx-{method}") or form.get("action") or page
        pressed = [(button.get("name"), button.get("value", ""))] if button.get("name") else []
        caption = text_of(button) or button.get("value", "")
        is_multipart = "multipart" in form.get("enctype", "")
        if action := own_target(page, address):
            for choice in choices:
                yield Form(
                    page,
                    method.upper(),
                    action,
                    [*fields.values()],
                    choice + pressed,
                    caption,
                    is_multipart,
                    headers,
                )


def _htmx_headers(form: Element) -> dict[str, str]:
    headers = {"hx-request": "true"}
    for text in form.xpath("ancestor-or-self::*/@hx-headers"):
        headers |= {name.lower(): str(value) for name, value in columns_of(text).items()}
    return {
        name: value for name, value in headers.items() if re.fullmatch(r"[\w-]+:[ -~]*", f"{name}:{value}")
    }


def _kind_of(control: Element) -> str:
    if control.tag in ("select", "textarea"):
        return str(control.tag)
    return str(control.get("type", "submit" if control.tag == "button" else "text").lower())


def _is_a_menu(field: Field | None) -> bool:
    return field is not None and field.kind == "select"


def _options(field: Field) -> list[Element]:
    options = field.controls[0].iter("option") if field.kind == "select" else field.controls
    return [option for option in options if "disabled" not in option.attrib]


def _value_of(option: Element) -> str:
    return str(option.get("value", text_of(option) if option.tag == "option" else "on"))


def _offered(field: Field) -> list[str]:
    return [value for value in map(_value_of, _options(field)) if value not in ("", "-1")]


@dataclasses.dataclass
class Filling:
    """One way to fill a form.  Each refusal changes it for the next try."""

    values: Values
    account: Account
    identifies: bool = False
    """Whether names and mail addresses are those of the account, as in a sign-up."""
    is_sparing: bool = False
    """Whether it leaves alone all that need not be filled."""
    keeps_addresses: bool = False
    """Whether hosts that the page has filled in stay, as that of the database must in an installer."""
    blamed: Counter[str] = dataclasses.field(default_factory=Counter)
    """How often each field was the reason for a refusal."""
    said: str = ""
    """The words of the latest refusal."""

    def body(self, form: Form) -> tuple[bytes, str]:
        """The body of the request, and its type."""
        pairs: list[tuple[str, str | _Upload]] = []
        for field in form.fields:
            pairs += [(field.name, value) for value in self._entered(form, field)]
        pairs += form.pressed
        if form.is_multipart:
            return encode_multipart_formdata(pairs, boundary="polyarch-explores")
        texts = [(name, value) for name, value in pairs if isinstance(value, str)]
        return urlencode(texts).encode(), "application/x-www-form-urlencoded"

    def _entered(self, form: Form, field: Field) -> Sequence[str | _Upload]:
        tries = self.blamed[field.name]
        is_wanted = bool(tries) or field.has("required") or not self.is_sparing
        if field.kind in ("select", "radio", "checkbox"):
            return self._chosen(form, field, is_wanted=is_wanted)
        if field.kind == "file":
            return [self._upload(form, field)] if is_wanted else []
        if field.kind == "hidden" or field.has("readonly"):  # a script may fill in the id of a chosen row
            return [control.get("value") or ("1" if tries else "") for control in field.controls]
        return [self._typed(form, field, is_wanted=is_wanted)]

    def _chosen(self, form: Form, field: Field, *, is_wanted: bool) -> list[str]:
        tries, options, offered = self.blamed[field.name], _options(field), _offered(field)
        chosen = [_value_of(one) for one in options if "selected" in one.attrib or "checked" in one.attrib]
        is_a_switch = field.kind == "checkbox" and len(options) == 1 and not field.has("required")
        if is_a_switch and len(form.fields) >= _FEW_FIELDS:
            is_wanted = False
        if not chosen and field.kind == "select" and not field.has("multiple"):
            chosen = [_value_of(option) for option in options[:1]]
        if offered and tries:
            others = [value for value in offered if value not in chosen] or offered
            return [others[(tries - 1) % len(others)]]
        if offered and is_wanted and not {*chosen} & {*offered}:
            return offered[:1]
        return chosen

    def _upload(self, form: Form, field: Field) -> _Upload:
        hint = f"{field.name} {field.controls[0].get('accept', '')} {form.action}"
        wants_an_image = bool(re.search("image|avatar|photo|logo|png", hint))
        if wants_an_image != bool(self.blamed[field.name] % 2):
            return f"{self.values.word()}.png", _PIXEL, "image/png"
        return f"{self.values.word()}.txt", b"Seven nests\n", "text/plain"

    def _typed(self, form: Form, field: Field, *, is_wanted: bool) -> str:
        tries, old, hint = self.blamed[field.name], field.value, f"{field.name} {field.label}"
        if self.keeps_addresses and old and not tries:
            return old
        if field.kind == "password":
            return self.account.password if is_wanted or not self.keeps_addresses else ""
        if self.identifies and is_wanted and (form.is_login or hints.IDENTITY.search(field.name)):
            wants_mail = field.kind == "email" or "mail" in field.name.lower()
            return self.account.email if wants_mail != bool(tries % 2) else self.account.name
        is_foreign = _names_another_host(hint, old)
        is_prose = field.kind == "textarea" or hints.PROSE.search(hint)
        is_edited = is_prose and not self.is_sparing and not hints.IDENTITY.search(field.name)
        if old and not (tries or is_foreign or is_edited):
            return old
        if not (is_wanted or is_foreign):
            return ""
        candidates = self.values.candidates(
            field.name, field.label, "url" if is_foreign else field.kind, self.said
        )
        if (least := field.controls[0].get("min", "")).strip("0."):
            candidates.insert(0, least)
        was_left_alone = bool(old) or (self.is_sparing and not field.has("required"))
        value = candidates[max(0, tries - was_left_alone) % len(candidates)]
        longest = field.controls[0].get("maxlength", "")
        return value[: int(longest)] if longest.isdecimal() else value


def _names_another_host(hint: str, value: str) -> bool:
    """Whether sending a value back might make the application call that host."""
    if re.match(r"\w+://", value):
        return not own_target("/", value) and ".invalid" not in value
    return bool(value and hints.HOST.search(hint))
