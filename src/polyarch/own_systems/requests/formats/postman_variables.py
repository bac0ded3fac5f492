"""The variables that a Postman collection does not define itself: dynamic ones, and environments."""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Any

from polyarch.core.limits import OPENAPI
from polyarch.own_systems.requests.formats.documents import parsed

_RANDOM = {
    "{uuid}": "UUID",
    "{0-1000}": "Int",
    "{1-100}": "Price",
    "{0-9}": "AlphaNumeric",
    "{true,false}": "Boolean",
    "{0-89}.{1000-9999}": "Latitude Longitude",
    "{10000000-99999999}": "BankAccount",
    "{1000-9999}": "CreditCardMask",
    "{200-999}-555-01{10-99}": "PhoneNumber",
    "{0-9}.{0-9}.{0-9}": "Semver",
    "192.0.2.{1-254}": "IP",
    "2001:db8::{1-9999}": "IPV6",
    "#{100000-999999}": "HexColor",
    "{email}": "Email ExampleEmail",
    "{word}{unique}": "UserName Password LoremSlug",
    "{word}.example": "DomainName",
    "https://example.com/{word}": "Url ImageUrl AvatarImage",
    "{word}.txt": "FileName CommonFileName",
    "{word} {word}": "FullName Words LoremWords ProductName CompanyName JobTitle CatchPhrase Phrase Bs "
    "LoremSentence LoremSentences LoremParagraph LoremParagraphs LoremText LoremLines BankAccountName",
    "{1-999} {word} Street": "StreetAddress",
    "{word}": "FirstName LastName City Country StreetName Word LoremWord Noun Verb Adjective Product Color "
    "Department JobArea JobType JobDescriptor ProductAdjective ProductMaterial DomainWord Abbreviation",
    "{DE,FR,JP,US}": "CountryCode",
    "{EUR,GBP,USD}": "CurrencyCode",
    "{de,en,fr}": "Locale",
    "{Monday,Wednesday,Friday}": "Weekday",
    "{January,May,October}": "Month",
    "{2010-2020}-{01-12}-{01-28}T12:00:00Z": "DatePast",
    "{2050-2060}-{01-12}-{01-28}T12:00:00Z": "DateFuture",
}
DYNAMIC = {
    "$guid": "{uuid}",
    "$timestamp": "{1700000000-1799999999}",
    "$isoTimestamp": "{date}T12:00:00Z",
    **{f"$random{name}": text for text, names in _RANDOM.items() for name in names.split()},
}
"""A request with any other dynamic variable is left out, because a value of the wrong type would fail."""


def environment_in(path: Path) -> list[dict[str, Any]] | None:
    """The variables of an exported environment, or of exported globals; None for any other file."""
    with contextlib.suppress(OSError, ValueError):
        if path.suffix.lower() == ".json" and b'"values"' in next(OPENAPI.pieces(path)).replace(b"\0", b""):
            document = parsed(path, OPENAPI)
            inner = document.get("environment", document) if isinstance(document, dict) else None
            if isinstance(inner, dict) and isinstance(inner.get("values"), list):
                return [one for one in inner["values"] if isinstance(one, dict) and one.get("enabled", True)]
    return None
