"""Decides which values of a recording are secret.

``core.redaction`` knows secrets by their names and forms.  A recording shows more: the input field into which
a value was typed, the call whose argument it is, and where it is sent again.  Whatever looks random is secret
under any name.  What is found here is taught to ``core.redaction``, so that records and pages mask it too.

In doubt, a value is secret.  That costs a variable, and the request is still sent as it was recorded."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from polyarch.core.known_secrets import MASK, is_own_word, is_word_of, spellings
from polyarch.core.personal_secrets import PASSWORD_WORDS, is_card_number
from polyarch.core.random_text import is_random, random_parts
from polyarch.core.redaction import (
    is_a_common_word,
    is_named_secret,
    looks_random,
    project_secrets_in,
    remember_typed,
    secrets_in,
)
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.slots import Slot, is_opaque, slots_of
from polyarch.own_systems.requests.markup import Tag, tags_of

PROOF = re.compile(r"token|nonce|[cx]srf|authorization|session|if-match", re.IGNORECASE)
_PASSWORD = re.compile(rf"passw(or)?d|passphrase|(?<![a-z])(pass|pwd?)(?![a-z])|{PASSWORD_WORDS}", re.I)
_NAMES = re.compile(r"user|login|^log$|name|database|host|type", re.IGNORECASE)
"""Fields that may equal a weak password, and are not one."""
_PUBLIC = re.compile(r"(?i:ids?|hash|cursor|slug|after|before|idempoten.*|nonce|version|name|title)\W*$")
"""Fields whose values may have the form of a password or a code without being one."""
_BESIDE_A_CARD = re.compile(r"(?i)amount|price|total|cents|sum|year|exp|zip|post|quantity|count|id$")
"""Short numbers in a payment that are not the card's code."""
_ACCOUNT_CALL = re.compile(r"(?i)log_?[io]n|sign_?(in|up)|auth(?!ors?\b)|register|create_?(user|account)")
_PASSWORD_CALL = re.compile(rf"(?i)unlock|{_PASSWORD.pattern}|(set|change|verify)_?pin")
_FORMS = re.compile(
    r"(?=.*[A-Za-z])(?=.*\d)(?=.*[!$^*]|.*[A-Z].*[#%&?@]|.*[#%&?@].*[A-Z])(?!.*@.*\.[a-z])"
    r"[\w!$^*#%&?@.+-]{8,64}"  # a password that obeys the usual rules
    r"|(?=.*\d[A-Za-z])(?:\w{4}(?:-\w{4}){2,}|\w{5}(?:-\w{5})+)",  # a recovery code
    re.ASCII,
)
_SECRET_INPUT = re.compile(r"cc-(number|csc)|one-time-code")
_TAGS = re.compile(
    rb"""<(?:input|textarea|label)\b(?:"[^"]*+"|'[^']*+'|[^<>])*+>[^<]{0,100}|</label>""", re.I
)
"""Unlike a parser, it also finds the fields in a script's templates."""
_DISTINCT = 6
"""Length from which a secret does not turn up in another field by chance."""
_SHORTEST_WORD = 3


class Privacy:
    """The secrets of a recording."""

    def __init__(self, exchanges: Iterable[Exchange]) -> None:
        self.slots = {asked: slots_of(asked, with_pieces=True) for asked in exchanges}
        self._inputs = _Inputs()
        for page in dict.fromkeys(one.page.body for one in self.slots):
            self._inputs.read(page)
        self._own: dict[Slot, set[str]] = {}
        """The secrets that each value is, or contains."""
        for one, sent in self.slots.items():
            whole = [slot for slot in sent if not slot.is_piece]
            implied = {*_implied(one, whole)}
            for slot in whole:
                self._own.setdefault(slot, set()).update(filter(None, self._find(slot, implied)))
        self.values = {secret for secrets in self._own.values() for secret in secrets}
        for secret in [one for one in self.values if "\\" in one]:  # as it is spelt inside a string
            with contextlib.suppress(ValueError):
                self.values.add(json.loads(f'"{secret}"'))
        self._usual_words = set(filter(self._is_a_usual_word, self.values))
        self._repeated = {
            spelling
            for secret in self.values - self._usual_words
            if len(secret) >= (_DISTINCT if secret.isdigit() else _SHORTEST_WORD)
            for spelling in spellings(secret)
        }
        """The secrets that are recognised inside any other value."""

    def remember(self) -> None:
        """From now on, mask these secrets in whatever is printed or saved."""
        random = {slot.value for sent in self.slots.values() for slot in sent if is_random(slot.value)}
        remember_typed(self.values | random, routes=self._usual_words)

    def _is_a_usual_word(self, secret: str) -> bool:
        """Whether a weak password is an everyday word that the application had before it was typed, as the
        name of a user or a page.  Replacing that word would give the password away."""
        if not is_own_word(secret):
            return False
        for asked, sent in self.slots.items():
            names = (slot.value for slot in sent if self._is_a_name(slot))
            if any(is_word_of(secret, text) for text in (asked.path, *names)):
                return True
            if any(secret in self._own.get(slot, ()) for slot in sent):
                break
            if f"/{secret}".encode() in asked.page.body:
                return True
        return False

    def _is_a_name(self, slot: Slot) -> bool:
        is_a_field = slot.part in ("field", "query") and bool(_NAMES.search(slot.name))
        return is_a_field and not self.is_password(slot) and not self._is_secret(slot)

    def is_password(self, slot: Slot) -> bool:
        """Whether a user has typed it as a password."""
        is_named = _PASSWORD.search(slot.name) and not PROOF.search(slot.name)
        is_switch = slot.value.lower() in ("on", "off", "true", "false", "0", "1")
        is_about_one = re.search(r"(?i)algo|type|polic|length|hint|mode", slot.name)
        return slot.part in ("field", "query", "login") and (
            slot.name in self._inputs.passwords or bool(is_named and not is_switch and not is_about_one)
        )

    def replace(self, slot: Slot, substitute: Callable[[str], str]) -> str:
        """A value with a substitute for each secret in it."""
        value, own = slot.value, self._own.get(slot, set())
        if value in self._usual_words and self._is_a_name(slot):
            return value
        is_repeated = slot.part == "field" and len(value) >= _DISTINCT and not _NAMES.search(slot.name)
        if value in own or (value in self.values and is_repeated):
            return substitute(value)
        if slot.is_address:  # its parts are values of their own
            return value
        if is_random(value):
            return substitute(value)
        return _replace(value, own | self._repeated, substitute)

    def is_named(self, value: str) -> bool:
        """Whether more than its looks says that a value is secret."""
        return value in self.values

    def mask(self, text: str) -> str:
        """A text, such as a quoted answer, without the secrets.  Unlike ``redacted``, it masks PINs too, and
        random values that no request has sent."""
        if text in self.values:
            return MASK
        pins = filter(str.isdigit, self.values)
        return _replace(text, {*self._repeated, *pins, *random_parts(text)}, lambda _: MASK)

    def is_in_file(self, content: bytes) -> bool:
        """Whether an upload holds a secret."""
        text = content.decode(errors="replace")
        if _replace(text, self._repeated, lambda _: MASK) != text:
            return True
        if "\0" not in text and any(secrets_in(text)):
            return True
        return not is_opaque(content, "") and bool(random_parts(text))

    def _find(self, slot: Slot, implied: set[str]) -> Iterator[str]:
        value = slot.value
        if self.is_password(slot):
            yield value
        elif slot.is_address:
            if looks_random(value) and is_named_secret(slot.name, value):  # Base64 may begin with a slash
                yield value
        elif self._is_secret(slot):
            yield value
        else:
            yield from secrets_in(value)
            yield from (one for one in project_secrets_in(value) if not self._may_be_a_name(slot, one))
            if slot.part == "field":
                is_document = value.lstrip().startswith(("{", "[", "<"))
                yield from (one for one in implied if one == value or (is_document and one in value))

    def _may_be_a_name(self, slot: Slot, secret: str) -> bool:
        """Whether a password of the project is sent as the name of a user, a database or a page."""
        is_a_value = slot.part in ("field", "query") and not _NAMES.search(slot.name)
        return is_a_common_word(secret) and not is_a_value

    def _is_secret(self, slot: Slot) -> bool:
        name, value = slot.name, slot.value
        if slot.part in ("path", "referer"):
            is_link = re.search("(?i)reset|verif|confirm|invit|magic|activat", name)
            return looks_random(value) and bool(is_link or is_named_secret(name, value))
        if is_named_secret(name, value):
            return True
        if slot.part == "header":
            return False
        is_labelled = any(is_named_secret(label, value) for label in self._inputs.labels.get(name, ()))
        has_form = _FORMS.fullmatch(value) and not _PUBLIC.search(name)
        return name in self._inputs.secrets or is_labelled or bool(has_form)


def _is_distinct(secret: str) -> bool:
    """A weak password may also be a part of another word."""
    return len(secret) >= _DISTINCT and not is_own_word(secret)


def _replace(text: str, secrets: Iterable[str], substitute: Callable[[str], str]) -> str:
    patterns = []
    for secret in sorted((one for one in secrets if one in text), key=len, reverse=True):
        if _is_distinct(secret) and not secret.isdigit():
            patterns.append(re.escape(secret))
        else:
            patterns.append(rf"(?<![A-Za-z0-9]){re.escape(secret)}(?![A-Za-z0-9])")
    return re.sub("|".join(patterns), lambda found: substitute(found[0]), text) if patterns else text


# -- the rest of the request --------------------------------------------------------------------------------


def _implied(one: Exchange, slots: Sequence[Slot]) -> Iterator[str]:
    """The values that are secret because of what stands around them."""
    fields = [slot for slot in slots if slot.part == "field"]
    if any(is_card_number(slot.value) for slot in fields):
        short = (slot for slot in fields if re.fullmatch(r"\d{3,4}", slot.value))
        yield from (slot.value for slot in short if not _BESIDE_A_CARD.search(slot.name))
    for text in (one.body.decode(errors="replace"), *(slot.value for slot in fields)):
        for argument, variable in re.findall(r"\b(\w++)\s*:\s*\$(\w+)", text):  # GraphQL
            yield from (s.value for s in fields if s.name == variable and is_named_secret(argument, s.value))
        if call := re.search(r"<methodName>([^<]*)", text):  # XML-RPC
            yield from _of_call(call[1], re.findall(r"<(?:string|value)>([^<]+)</", text))
        if text.lstrip().startswith(("{", "[")):
            with contextlib.suppress(ValueError, RecursionError):
                document = json.loads(text)
                if isinstance(document, list):
                    yield from _of_call(one.path, document)
                yield from _in_json(document, "")


def _of_call(method: str, arguments: Sequence[Any]) -> list[str]:
    """The secrets among arguments without names.  The first of a login says who logs in."""
    texts = [one for one in arguments if isinstance(one, str)]
    if _PASSWORD_CALL.search(method):
        return texts
    if _ACCOUNT_CALL.search(method):
        return [one for one in texts[1:] or texts if not re.fullmatch(r"[\w.+-]+@[\w-]+\.[a-z.]+", one)]
    return []


def _in_json(value: Any, parent: str) -> Iterator[str]:
    if isinstance(value, list):
        for item in value:
            yield from _in_json(item, parent)
    elif isinstance(value, dict):
        for key, item in value.items():
            if isinstance(item, list):  # JSON-RPC
                yield from _of_call(str(value.get("method", "")), item)
            if type(item) in (str, int):
                names = [f"{parent}_{key}"]
                if key in ("value", "first", "second", "new", "old", "current"):
                    names += [parent, *(str(value.get(n)) for n in ("name", "key", "id", "field", "type"))]
                if any(is_named_secret(name, str(item)) for name in names):
                    yield str(item)
            yield from _in_json(item, key)


# -- input fields -------------------------------------------------------------------------------------------


class _Inputs:
    """What the recorded pages say about their input fields.  A script may send one under its id."""

    def __init__(self) -> None:
        self.passwords: set[str] = set()
        self.secrets: set[str] = set()
        self.labels: dict[str, set[str]] = {}

    def read(self, page: bytes) -> None:
        label = ""
        for tag in tags_of(b"".join(_TAGS.findall(page)).replace(b"<textarea", b"<input")):
            if tag.name in ("input", "textarea"):
                self._note(tag, label)
                label = ""
            elif tag.name == "label":
                label = tag.text

    def _note(self, field: Tag, label: str) -> None:
        kind, purpose = field.get("type").lower(), field.get("autocomplete").lower()
        if kind in ("hidden", "checkbox", "radio", "submit"):
            return
        labels = label, field.get("placeholder"), field.get("aria-label")
        for name in filter(None, (field.get("name"), field.get("id"))):
            if _SECRET_INPUT.search(purpose):
                self.secrets.add(name)
            elif kind == "password" or purpose.endswith("-password"):
                self.passwords.add(name)
            self.labels.setdefault(name, set()).update(filter(None, labels))
