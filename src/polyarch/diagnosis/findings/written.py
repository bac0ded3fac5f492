"""A scenario as a person writes it: this request is sent, that call is held, and another request runs
meanwhile.  It stands in a file of its own, or in a saved finding."""

import difflib
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from polyarch.core.redaction import redacted
from polyarch.diagnosis.findings.record import RACE_ERROR, Finding
from polyarch.diagnosis.findings.request_names import is_called, is_listed
from polyarch.diagnosis.oracle.aims import HELD, KILLED, LATE, LOST_REPLY, LOST_REQUEST, RACE, REFUSED

WAYS = {
    "hold": RACE,
    "lose_reply": LOST_REPLY,
    "lose_request": LOST_REQUEST,
    "delay_reply": HELD,
    "delay_request": LATE,
    "refuse": REFUSED,
    "kill_after": KILLED,
}
"""By the field that names the call."""
FIELDS = "send", *WAYS, "meanwhile"
ANY = "any"
"""In place of a call: each of the request's calls in turn."""


@dataclass(frozen=True, kw_only=True)
class Written:
    """Its requests and its call are still names."""

    send: str
    way: str
    call: str
    meanwhile: str
    place_of: Callable[[str], object]
    """Gives the file and the line of a field."""
    is_exact: bool
    """Whether nothing else is tried.  A finding's other calls are tried too, since a repair may move it."""

    @property
    def field_of_the_call(self) -> str:
        return next(field for field, way in WAYS.items() if way == self.way)

    def sends(self, request: str) -> bool:
        """Whether ``send`` means this request."""
        return self._means(self.send, request)

    def sends_meanwhile(self, request: str) -> bool:
        """Whether ``meanwhile`` means this request."""
        return bool(self.meanwhile) and self._means(self.meanwhile, request)

    def names(self, call: str) -> bool:
        """Whether it disturbs a call such as ``POST /orders: web>db INSERT INTO orders``."""
        request, _, with_services = call.partition(": ")
        spellings = with_services, with_services.partition(" ")[2]
        is_meant = self.call == ANY or any(is_called(spelling, self.call) for spelling in spellings)
        return is_meant and self.sends(request)

    def _means(self, name: str, request: str) -> bool:
        return is_called(request, name) or (self.is_exact and is_listed(request, [name]))


def written_in(
    fields: Mapping[str, object], place_of: Callable[[str], object], *, is_exact: bool = True
) -> Written:
    """``ValueError`` names the line of a mistake."""
    texts: dict[str, str] = {}
    for field, value in fields.items():
        if field not in FIELDS:
            near = difflib.get_close_matches(field, FIELDS, 1)
            hint = f"did you mean {near[0]}?" if near else f"a scenario has {', '.join(FIELDS)}"
            raise ValueError(f"{place_of(field)}: unknown field {field[:40]!r}; {hint}")
        if not isinstance(value, str) or not value.strip():
            what = "a call, such as UPDATE cards, or any" if field in WAYS else "a request, such as POST /pay"
            raise ValueError(f"{place_of(field)}: {field} takes the name of {what}")
        texts[field] = value.strip()
    if "send" not in texts:
        raise ValueError(f"{place_of('send')}: the scenario lacks its request, such as send: POST /pay")
    match [field for field in texts if field in WAYS]:
        case []:
            raise ValueError(f"{place_of('send')}: the scenario needs a call under one of {', '.join(WAYS)}")
        case [first, second, *_]:
            raise ValueError(f"{place_of(second)}: a scenario has one fault, so remove {first} or {second}")
        case [field]:
            if "meanwhile" in texts and field != "hold":
                raise ValueError(f"{place_of('meanwhile')}: meanwhile needs hold in place of {field}")
    return Written(
        send=texts["send"],
        way=WAYS[field],
        call=texts[field],
        meanwhile=texts.get("meanwhile", ""),
        place_of=place_of,
        is_exact=is_exact,
    )


def fields_of(finding: Finding) -> dict[str, str]:
    """The scenario of a finding; empty unless it is one fault or one race at a call."""
    if not finding.call or finding.move or finding.further_faults or finding.fault not in WAYS.values():
        return {}
    if finding.fault == RACE and finding.cause not in (RACE, RACE_ERROR):
        return {}
    request, _, call = finding.call.partition(": ")
    if request != finding.request or (finding.other and finding.fault != RACE):
        return {}
    field = next(field for field, way in WAYS.items() if way == finding.fault)
    fields = {"send": request, field: call, "meanwhile": finding.other}
    return {name: redacted(text) for name, text in fields.items() if text}
