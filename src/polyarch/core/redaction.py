"""Recognises passwords, tokens and cookies, and masks them in whatever is printed or saved.

A secret is recognised by its place (a header, a field, a parameter of a query, an option, the login of a URL)
or, once ``remember`` has seen it in such a place, by its value.  ``POLYARCH_SECRETS=show`` turns masking off.
"""

from __future__ import annotations

import functools
import os
import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypeVar, cast

import msgspec

from polyarch.core.known_secrets import MASK, KnownSecrets, spellings
from polyarch.core.personal_secrets import HINTS, is_personal, numbers_in
from polyarch.core.random_text import is_random, random_parts

T = TypeVar("T")

_STRONG = re.compile(
    r"(?:passw(?:or)?d|passphrase|requirepass|masterauth|(?<![a-z])(?:pass|pwd?|otp|jwt|dsn)|secret|token|credentials?|authorization"
    r"|cookie|sess(?:ion)?_?id|signature|(?:api|access|private|secret|signing|master|app|encryption|license"
    r"|subscription|auth)_?key)(?:_(?:hash|value|base|id|confirm|confirmation|[0-9]+))*[0-9]*$"
)
"""Names whose values are secret."""
_WEAK = re.compile(r"(?<![a-z])(?:key|auth|session|sid|sig|salt)$")
"""Names that also have harmless uses: their values are secret if they look random."""
_SENSITIVE = re.compile(
    r"passw|secret|session|(?<![a-z])(?:token|hash|digest|salt|totp|pin|cvv|ssn|iban|card_number)(?![a-z])|_key$"
    r"|(?:reset|recovery|backup|auth|verification|activation|confirmation)_codes?"
)
"""In the names of columns."""
_PASSWORD_HASH = re.compile(r"\$\w{1,10}\$")
_HARMLESS = re.compile(r"|\*+|[0-9]{1,3}(?:\.[0-9]+)?|(?i:true|false|none|null)|\{[\w,-]+\}|/[a-z0-9_./-]+")
_RANDOM = re.compile(r"(?=.*[0-9])(?=.*[A-Za-z])[\w+/=%~.-]{12,}")

_HINTS = rf"pass|pw|otp|jwt|dsn|secret|token|credential|auth|cookie|sess|sig|key|sid|salt|{HINTS}"
_NAME = rf"(?<![\w.-])(?P<name>[\w.-]{{0,60}}?(?:{_HINTS})[\w.-]{{0,30}}+)"
_HEADER = r"(?<![\w.-])(?P<name>(?:proxy-)?authorization|(?:set-)?cookie|x-[\w-]{1,60}+)"
_ISSUED = r"[sr]k_(?:live|test)_|whsec_|gh[pousr]_|github_pat_|glpat-|xox[abprs]-|sk-(?:proj|ant)-"
"""How the tokens of Stripe, GitHub, GitLab, Slack, OpenAI and Anthropic begin."""
_MASKED = r"""\*+[)\],.:`]*+(?![^&\s"';])"""
"""A value that is masked already, with the punctuation of the sentence around it."""
_PLACES = (
    rf"""-H\s*["']{{0,4}}(?P<q>["']){_NAME}:\s*(?P<value>(?>(?:(?!(?P=q)).)*))""",
    rf"""{_HEADER}: +(?P<value>[^"'\r\n]*+)""",
    rf"""{_NAME}(?:["']\s*:|\s*=)\s*(?P<q>["'])(?P<value>(?>(?:\\.|(?!(?P=q)).)*))""",
    rf"""{_NAME}\\"\s*:\s*\\"(?P<value>(?>(?:(?!\\").)*))""",  # JSON in a string
    rf"""{_NAME}(?:\\"\s*: *|: +)(?P<value>[0-9]++)(?![\w.])""",
    rf"""{_NAME}"\s*:\s*(?P<value>[0-9]++)""",
    rf"""{_NAME}\s*:\s*"(?:"")?(?P<value>(?>(?:\\.|[^"\n])*))(?=")""",  # an argument in GraphQL
    rf"""{_NAME}\s*:\s*\\"(?P<value>(?>(?:\\\\\\"|(?!\\").)*))""",  # GraphQL in JSON
    rf"""{_NAME}(?:\]|%5D)?=(?!{_MASKED})(?P<value>[^&\s"';]*+)""",
    rf"""(?<![\w-])(?=--){_NAME} +(?P<q>["'])(?P<value>(?>(?:(?!(?P=q)).)*))""",
    rf"""(?<![\w-])(?=--){_NAME} +(?P<value>[^\s"'-][^\s"']*+)""",
    rf"""{_NAME}: +(?P<value>(?=[^\s"']*[0-9])(?=[^\s"']*[a-z])[^\s"']{{7,}}+)""",  # in a log's sentence
    rf"""<(?:\w+:)?{_NAME}(?: [^<>]*+(?<!/))?>(?!\s*<)(?P<value>[^<]*+)""",
    rf"""name="{_NAME}"\s+(?P<value>[^\r\n]*+)""",  # a part of a form
    r"""://[^/\s:@]{0,200}+:(?P<value>[^/\s"']{1,500})@""",
    r"""(?<!\S)(?:-u|--user) +["']{0,5}[^\s:"']{0,200}+:(?![0-9]{1,5}\b)(?P<value>[^\s"']++)""",  # of curl
    r"""(?<!\S)-b +["']{0,5}(?P<value>[\w.-]{1,100}+=(?:; |[^\s"'])++)""",
    r"""\bbearer +(?P<value>[\w+/=~.-]{8,}+)""",
    r"""(?<![\w-])(?P<value>eyJ[\w-]{8,}+\.[\w-]*+\.?[\w-]*+)""",  # a JSON Web Token
    rf"""(?<![\w-])(?P<value>(?:{_ISSUED})[\w-]{{12,}}+)""",
    r"""(?:hooks\.slack\.com/services|discord\.com/api/webhooks)/(?P<value>[\w/-]{12,}+)""",
    r"""PRIVATE KEY-----\s*(?P<value>[\w+/=][\w\s+/=\\]{20,}+)""",
)
_ANY = re.compile(rf"{_HINTS}|://[^/\s@]*+@|-[ub] |--user |bearer|eyj|{_ISSUED}|hooks[./]")
_DIGITS = str.maketrans("0123456789", "5" * 10)  # %5D is a bracket
_WORD = re.compile(r".{0,5}|[a-z]{0,10}")
"""Passwords such as ``example`` may also be words of messages, so they need ``remember_project``."""
_SWITCH = re.compile(r"(?i:yes|no|on|off)")
"""As in ``ALLOW_EMPTY_PASSWORD=yes``."""

_known = KnownSecrets()


def is_secret(name: str, value: str) -> bool:
    """Whether a variable, a header, an option or a field holds a secret."""
    return is_named_secret(name, value) or any(secrets_in(value))


def is_named_secret(name: str, value: str) -> bool:
    """Whether a name says that its whole value is secret."""
    words = re.sub(r"\W+|(?<=[a-z])(?=[A-Z])", "_", name).lower().strip("_")
    if is_personal(words, value):
        return True
    if _HARMLESS.fullmatch(value) or words.endswith("idempotency_key"):
        return False
    weak = _WEAK.search(words) and (words.startswith("x_") or looks_random(value))
    return bool(weak or _STRONG.search(words))


def redacted_field(name: str, value: str) -> str:
    """A value from a user's data, masked if its column or its looks suggest a secret."""
    words = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower()
    sensitive = _SENSITIVE.search(words) and not _HARMLESS.fullmatch(value)
    is_id = re.search(r"(^|_)(uu)?id$", words)
    generated = not is_id and (_PASSWORD_HASH.search(value) or random_parts(value))
    if (sensitive or generated or is_named_secret(name, value)) and not _is_off():
        return MASK
    return redacted_data(value)


def looks_random(value: str) -> bool:
    """Whether a value with a suspicious name or place may be generated.  There, mixing letters and digits
    is enough."""
    return _RANDOM.fullmatch(value) is not None or is_random(value)


def _found(place: re.Pattern[str], text: str) -> Iterator[re.Match[str]]:
    for found in place.finditer(text):
        if is_named_secret(found.groupdict().get("name", "secret"), found["value"]):
            yield found


def secrets_in(text: str) -> Iterator[str]:
    """The secrets that a text holds in places made for them, or that their form gives away."""
    yield from numbers_in(text)
    if _ANY.search(text.lower()):
        yield from (found["value"] for place in _places() for found in _found(place, text))


def remember(texts: Iterable[str], spared: Iterable[str] = (), named: Iterable[tuple[str, str]] = ()) -> None:
    """From now on, mask the secrets in these texts wherever they appear, such as in a service's log.
    ``spared``: names that must stay readable, even if a password is one of them or a part of one.
    ``named``: settings, each a name and a value."""
    names = "\n".join(spared).lower()
    settings = dict.fromkeys(named)
    texts = dict.fromkeys([*texts, *(value for _, value in settings)])
    secrets = [secret for text in texts for secret in secrets_in(text)]
    for secret in (*secrets, *(value for name, value in settings if is_named_secret(name, value))):
        for value in (*spellings(secret), *_parts_of_cookies(secret)):
            if not _WORD.fullmatch(value) and value.lower() not in names:
                _known.configured.add(value, is_a_word=len(value) < 16 and not looks_random(value))


def remember_project(
    named: Iterable[tuple[str, str]], generated: Iterable[str], spared: Iterable[str]
) -> None:
    """From now on, mask the secrets of a system's settings, even plain words, and the random values in
    ``generated``, whatever their names.  ``spared``: the names of the system and its services."""
    settings = dict.fromkeys(named)
    secrets = [secret for _, value in settings for secret in secrets_in(value)]
    secrets += [value for name, value in settings if is_named_secret(name, value)]
    names = "\n".join(spared).lower()
    others = {value for name, value in settings if not is_named_secret(name, value)}
    for secret in secrets:
        if not _SWITCH.fullmatch(secret) and not secret.startswith("$"):
            is_a_name = secret.lower() in names or (secret in others and not looks_random(secret))
            _known.add_of_the_project(secret, is_a_name=is_a_name)
    for value in generated:
        for part in random_parts(value):
            if part.lower() not in names:
                _known.add_of_the_project(part, is_a_name=False)


def project_secrets_in(value: str) -> list[str]:
    """The secrets of the system's files that a value is or contains.  A common word must be all of it."""
    found = (secret for secret in _known.of_the_project if secret in value)
    return [secret for secret in found if secret == value or secret not in _known.masked(value)]


def is_a_common_word(secret: str) -> bool:
    """Whether a known secret is also a word or a name, so that it cannot be masked wherever it stands."""
    return _known.masked(secret) == secret


def remember_typed(secrets: Iterable[str], routes: Iterable[str] = ()) -> None:
    """From now on, mask the secrets that users send, whatever they look like.  ``routes``: those of them
    that the application's paths have anyway, as ``/admin`` has the password ``admin``."""
    _known.routes.update(routes)
    for secret in secrets:
        for value in (secret, *_parts_of_cookies(secret)):
            _known.add_sent(value)


def spare(names: Iterable[str]) -> None:
    """Keep these names and paths readable, even if a typed password is a part of one."""
    _known.names.update(names)


def _parts_of_cookies(secret: str) -> list[str]:
    return [part for part in re.split(r"[\s;]+|=(?=[^=])", secret) if looks_random(part)]


@functools.cache
def _places() -> tuple[re.Pattern[str], ...]:
    """Compiled at their first use, which most processes never reach."""
    return tuple(re.compile(pattern, re.I) for pattern in _PLACES)


def _without_numbers(text: str) -> str:
    for number in dict.fromkeys(numbers_in(text)):
        text = text.replace(number, MASK)
    return text


def _without_places(text: str) -> str:
    for place in _places() if _ANY.search(text.lower()) else ():
        for found in reversed(list(_found(place, text))):
            text = text[: found.start("value")] + MASK + text[found.end("value") :]
    return text


def redacted(text: str) -> str:
    """A text of Polyarch, such as a sentence or the name of a request, with its secrets masked."""
    masked = _known.masked_in_sentence(_without_places(_without_numbers(_known.masked(text))))
    return text if masked == text or _is_off() else masked


def redacted_data(text: str) -> str:
    """A text of the application or of its users, such as a key or an answer, with its secrets masked."""
    return text if _is_off() else _known.masked_in_data(redacted(text))


def redacted_setting(text: str) -> str:
    """``redacted`` for a text that must be the same in every run, whatever its users have sent."""
    return text if _is_off() else _without_places(_without_numbers(_known.configured.masked(text)))


def redacted_log(text: str) -> str:
    """``redacted_data`` for a long text.  Lines that differ only in their digits are searched once."""
    if _is_off():
        return text
    masked = _without_numbers(_known.masked(text))
    if "PRIVATE KEY" in masked:  # it spans lines
        return redacted_data(masked)
    lines = masked.split("\n")
    lines = [_without_places(line) if _has_secret(line.translate(_DIGITS)) else line for line in lines]
    return _known.masked_in_data("\n".join(lines))


@functools.lru_cache(4096)
def _has_secret(shape: str) -> bool:
    return any(secrets_in(shape))


def _is_off() -> bool:
    return os.environ.get("POLYARCH_SECRETS") == "show"


def without_secrets(value: T, then: Callable[[str], str] = str) -> T:
    """A record, or any other plain value, with all its texts redacted, and then changed by ``then``.  A
    record whose class is ``verbatim`` stays as it is."""
    changed: dict[str, str] = {}

    def copy(one: Any, field: str = "") -> Any:
        if isinstance(one, str):
            if one not in changed:
                changed[one] = then(redacted(one))
            return one if changed[one] == one else changed[one]
        if isinstance(one, msgspec.Struct) and not getattr(type(one), "verbatim", False):
            old = msgspec.structs.asdict(one)
            new = {name: part for name in old if (part := copy(old[name], name)) is not old[name]}
            return msgspec.structs.replace(one, **new) if new else one
        if isinstance(one, dict):
            mapping: dict[Any, Any] = {}
            for key, part in one.items():
                named = field == "parameters" and isinstance(part, str) and is_named_secret(str(key), part)
                mapping[_unused(copy(key), mapping)] = MASK if named and not _is_off() else copy(part)
            return one if mapping == one else mapping
        if isinstance(one, list | tuple) and not all(type(part) is int for part in one):
            parts = [copy(part) for part in one]
            if any(after is not before for after, before in zip(parts, one)):
                return getattr(type(one), "_make", type(one))(parts)
        return one

    return cast("T", copy(value))


def _unused(key: Any, mapping: dict[Any, Any]) -> Any:
    """Keys that differed only in their secrets stay different."""
    unused, number = key, 1
    while unused in mapping:
        number += 1
        unused = f"{key} ({number})"
    return unused
