"""Makes a load of the steps of a journey, if nobody has written any visits.

The journey is played once, in the session of the setup.  Then each kind of step becomes a visit, if several
users can repeat it at once.  A write gets ``{unique}`` in its texts if the application accepts that, and a
later page that shows it becomes its read-back."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.core import Failure
from polyarch.core.control import Experimenter
from polyarch.core.redaction import redacted
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.subject import Subject
from polyarch.own_systems.journeys.exploring.hints import LOGS_OUT
from polyarch.own_systems.journeys.exploring.values import INVENTED
from polyarch.own_systems.requests.job import is_confirmed, names_of
from polyarch.own_systems.requests.sending.logins import LOGIN
from polyarch.own_systems.requests.sending.streams import is_a_stream
from polyarch.own_systems.requests.templates import Template
from polyarch.own_systems.requests.visits import SETUP, Script, Step
from polyarch.runtimes.links.protocols.names import without_values

_MOST_STEPS, _MOST_VISITS = 300, 12
"""With more visits, a short outage would not meet each of them."""
_EARLIER = 3
"""Steps that a visit may take from before its last, such as a form and a basket."""
_TOGETHER = 3
"""Users who try a visit."""
_REHEARSING = "rehearsal"
"""The user whose captured values are compared."""
_LISTED, _LISTING = 110, 15.0
"""The writes that a page must show to count as a complete list (pages often hold 100), and their seconds."""
_NAMED = 4
"""Steps that a remark lists."""
_REMOVAL = re.compile(r"/(delete|remove|destroy)\b", re.IGNORECASE)
_TEXT = re.compile(
    r"""(?P<name>\b(?:title|\w*name|slug|text|body|content|comment|message|subject|description|note|e_?mail)"""
    r"""(?:=|": ?"))(?P<text>[A-Za-z][\w+.-]*+(?: \w++(?=[\w .,!?-]*"))*+)""",
    re.IGNORECASE,
)
"""A field of a form or of JSON whose text its user chooses, up to the end of its plain words."""
_REDIRECT = "location:^(?:https?://[^/]+)?/([^?#]+)"


class Repeatable(NamedTuple):
    """A visit, by the places of its steps in the journey."""

    steps: Sequence[int]
    is_unique: bool
    """Whether its texts get ``{unique}``."""
    read_back: int | None = None
    own_page: tuple[str, str] | None = None
    """A read-back that the journey lacks: its target, and the place of ``{own}`` in the write's answer."""
    overwrites: bool = False
    """Whether each visit was seen to replace the text of the one before."""


class Rehearsed(NamedTuple):
    """What a load can take from a journey."""

    worked: list[int]
    """The steps that have succeeded when they were played once."""
    visits: list[Repeatable]
    left_out: str
    """The kinds of step that no visit repeats, as a remark lists them."""


def with_unique(request: str) -> str:
    """The text of a request, in which each chosen text is new in each visit."""
    explored = re.sub(rf'(?<=[="])({INVENTED.pattern})\b', r"\1{unique}", request)
    return explored if explored != request else _TEXT.sub(r"\g<name>\g<text>{unique}", request)


async def rehearse(x: Experimenter, users: Scripted, journey: Script, *, at_once: bool) -> Rehearsed:
    """Find the visits of a journey.  ``at_once``: whether each must work while others make it too."""
    kept, places = len(users.history), _places_for_a_load(journey.steps)
    steps = [_for_a_load(step) for step in journey.steps]
    await x.client.learn(True)
    worked = []
    for at in places:
        if all(map(is_confirmed, await users.visit(x, Script(steps=(steps[at],)), SETUP))):
            worked.append(at)
    visits: dict[str, Repeatable] = {}
    tried: set[str] = set()
    for at in sorted(
        places, key=lambda at: steps[at].request.method == "GET" and len(places) > 2 * _MOST_VISITS
    ):
        kind = _kind_of(steps[at])
        if kind in tried or _names_an_account(steps[at]) or len(visits) == _MOST_VISITS:
            continue
        tried.add(kind)
        if visit := await _repeatable(x, users, steps, [place for place in places if place <= at], at_once):
            visits[kind] = await _with_a_read_back(x, users, steps, visit)
    del users.history[kept:]
    return Rehearsed(worked, [*visits.values()], _left_out(journey.steps, [*visits.values()]))


def _left_out(steps: Sequence[Step], visits: Sequence[Repeatable]) -> str:
    repeated = {_kind_of(steps[at]) for visit in visits for at in visit.steps}
    kinds = dict.fromkeys(_kind_of(step) for step in steps if _is_a_candidate(step))
    left = [redacted(kind) for kind in kinds if kind not in repeated]
    more = f" and {len(left) - _NAMED} more" if left[_NAMED:] else ""
    return ", ".join(left[:_NAMED]) + more


async def adopt_the_journey(x: Experimenter, subject: Subject, users: Scripted, journey: Script) -> list[str]:
    """Give the users its visits, if it has any.  Returns what they leave out."""
    job, steps = subject.job, [_for_a_load(step) for step in journey.steps]
    await x.client.know(job.secrets)
    rehearsed = await rehearse(x, users, journey, at_once=True)
    if not rehearsed.visits:
        return ["no step of the journey can be repeated by a load, so the outages only read the first page"]
    if logins := [at for at in rehearsed.worked if _logs_in(steps[at])]:  # a restart may end its session
        login = [steps[at] for at in rehearsed.worked if at <= logins[-1]][-2:]
        job.setup = replace(job.setup, steps=(*job.setup.steps, *login))
    users.scripts = [_script_of(visit, steps) for visit in rehearsed.visits]
    job.adopt(users.scripts)
    return [f"the load of the outages does not repeat {rehearsed.left_out}"] if rehearsed.left_out else []


def _places_for_a_load(steps: Sequence[Step]) -> list[int]:
    """A load has one account.  So it leaves out what others do if the busiest person does it too."""
    ((busiest, _),) = Counter(step.user for step in steps).most_common(1)
    own = {_kind_of(step) for step in steps if step.user == busiest}
    places = []
    for at, step in enumerate(steps[:_MOST_STEPS]):
        if _may_be_sent(step) and (step.user == busiest or _kind_of(step) not in own):
            places.append(at)
    return places


async def _repeatable(
    x: Experimenter, users: Scripted, steps: Sequence[Step], places: Sequence[int], at_once: bool
) -> Repeatable | None:
    """The shortest visit that ends at the last of these places."""
    own_rows = _rows_made_for([steps[at] for at in places[-_EARLIER - 1 :]])
    for length in range(1, min(len(places), _EARLIER + 1) + 1):
        chain = [steps[at] for at in places[-length:]]
        if _names_an_account(chain[0]):
            break
        if own_rows - {name for step in chain for name in step.capture}:
            continue
        for is_unique in (True, False) if any(map(_has_chosen_texts, chain)) else (False,):
            visit = Repeatable(places[-length:], is_unique)
            script = _script_of(visit, steps)
            if at_once:
                made = [await task for task in [x.spawn(users.visit(x, script)) for _ in range(_TOGETHER)]]
            else:
                made = [await users.visit(x, script) for _ in range(_TOGETHER)]
            works = all(is_confirmed(done) for own in made for done in own)
            if works and (not own_rows or await _captures_anew(x, users, script, own_rows)):
                return visit
    return None


def _rows_made_for(chain: Sequence[Step]) -> set[str]:
    """The captures by which the last step names a row that these steps have just made.  A write that brings
    no text of its own, such as one that finishes a task, must not meet the same row in each visit."""
    *earlier, last = chain
    if last.request.method == "GET" or _has_chosen_texts(last):
        return set()
    path, names = last.request.target.partition("?")[0], set[str]()
    follows_a_write = False
    for step in earlier:
        is_a_write = step.request.method != "GET" and not _names_an_account(step)
        if is_a_write or follows_a_write:
            names |= {name for name in step.capture if f"{{{name}}}" in path}
        follows_a_write = is_a_write
    return names


async def _captures_anew(x: Experimenter, users: Scripted, visit: Script, names: set[str]) -> bool:
    """Whether visits get different values.  One that is taken from its place in a list stays the same."""
    values = []
    for _ in range(2):
        await users.visit(x, replace(visit, new_user=False), _REHEARSING)
        captured = await x.client.end_session(_REHEARSING)
        values.append({name: captured.get(name) for name in names})
    return values[0] != values[1]


async def _with_a_read_back(
    x: Experimenter, users: Scripted, steps: Sequence[Step], visit: Repeatable
) -> Repeatable:
    """The page of what the write has made, or else the next page, if that lists all writes."""
    last, script = visit.steps[-1], _script_of(visit, steps)
    if steps[last].request.method != "POST":
        return visit
    endings = tuple(f"/{{{name}}}" for name in steps[last].capture)
    reads = [at for at in range(last + 1, len(steps)) if steps[at].request.method == "GET"]
    for at in (at for at in reads if steps[at].request.target.rstrip("/").endswith(endings)):
        made = await users.visit(x, replace(script, steps=(*script.steps, steps[at])))
        return visit._replace(read_back=at) if all(map(is_confirmed, made)) else visit
    path = steps[last].request.target.partition("?")[0].rstrip("/")
    for page in (f"{path}/{{own}}", "json:id"), ("/{own}", _REDIRECT):
        with_the_page = _script_of(visit._replace(own_page=page), steps)
        if not await _shows_only_its_write(x, users, with_the_page):
            continue
        if await _captures_anew(x, users, with_the_page, {"own"}):
            return visit._replace(own_page=page)
        return visit._replace(overwrites=True)
    if visit.is_unique and last + 1 in reads and await _lists_all(x, users, script, steps[last + 1]):
        return visit._replace(read_back=last + 1)
    return visit


async def _shows_only_its_write(x: Experimenter, users: Scripted, visit: Script) -> bool:
    """Whether the read-back of a visit is a page of its own for each write."""
    *earlier, write = visit.steps
    assert write.read_back is not None
    trial = replace(visit, steps=(*earlier, replace(write, read_back=None), Step(request=write.read_back)))
    visits = [await users.visit(x, trial) for _ in range(2)]
    if not all(len(made) == len(trial.steps) and all(map(is_confirmed, made)) for made in visits):
        return False
    first, second = (made[-1].value["body"] for made in visits)
    if "unique" in write.request.placeholders:
        names = [name for made in visits for name in names_of(made[-2])]
        return [name in second for name in names] == [False, True]
    return write.capture["own"] != _REDIRECT and first != second


async def _lists_all(x: Experimenter, users: Scripted, visit: Script, page: Step) -> bool:
    """A page that shows only the latest writes would make the others look lost."""
    request, names, until = page.request, list[str](), x.now + _LISTING
    if "{" in request.target:
        return False
    while len(names) < _LISTED and x.now < until:
        for _ in range(10 if names else 1):
            names += names_of((await users.visit(x, visit))[-1]) or ["no name"]
        try:
            text = await x.client.whole("GET", request.target, request.headers, "", request.host)
        except Failure:
            return False
        if any(text.count(name) != 1 for name in names):
            return False
    return len(names) >= _LISTED


def _script_of(visit: Repeatable, steps: Sequence[Step]) -> Script:
    *earlier, last = (_with_unique_texts(steps[at]) if visit.is_unique else steps[at] for at in visit.steps)
    if visit.read_back is not None:
        last = replace(last, read_back=steps[visit.read_back].request)
    if visit.own_page:
        target, place = visit.own_page
        page = Template(target=target, host=last.request.host, headers=_credentials_of(last))
        last = replace(last, capture=last.capture | {"own": place}, read_back=page)
    return Script(steps=(*earlier, last), new_user=True)


def _credentials_of(step: Step) -> dict[str, str]:
    return {name: value for name, value in step.request.headers.items() if name == "authorization"}


def _has_chosen_texts(step: Step) -> bool:
    return _with_unique_texts(step) != step


def _with_unique_texts(step: Step) -> Step:
    request = step.request
    form = (
        replace(one, text=with_unique(f"{one.name}={one.text}").partition("=")[2]) for one in request.form
    )
    return replace(step, request=replace(request, body=with_unique(request.body), form=tuple(form)))


def _may_be_sent(step: Step) -> bool:
    """A load deletes nothing, stays logged in, and does not wait for a stream that is known to be silent."""
    request = step.request
    if step.status and is_a_stream(request.method, request.headers):
        return False
    ends_something = (
        request.method == "DELETE" or _REMOVAL.search(request.target) or LOGS_OUT.search(request.target)
    )
    return not ends_something and all(status < 400 for status in step.status)


def _is_a_candidate(step: Step) -> bool:
    is_refused = any(status >= 400 for status in step.status)
    return not (is_refused or _names_an_account(step) or LOGS_OUT.search(step.request.target))


def _logs_in(step: Step) -> bool:
    request = step.request
    return request.method != "GET" and bool(
        LOGIN.search(request.target.partition("?")[0].rstrip("/").rpartition("/")[2])
    )


def _names_an_account(step: Step) -> bool:
    """Whether it is a login or a sign-up, either of which would change the session of the visit."""
    return _logs_in(step) or bool(re.search(r'passw\w*(=|": ?")[^&"]', step.request.body, re.IGNORECASE))


def _for_a_load(step: Step) -> Step:
    request = replace(step.request, name=step.request.name or f"{step.request.method} {step.request.target}")
    return replace(step, request=request, user="", expected=None)


def _kind_of(step: Step) -> str:
    path = re.sub(r"\{.*?\}", "*", step.request.target.partition("?")[0])
    return f"{step.request.method} {'/'.join(map(without_values, path.split('/')))}"
