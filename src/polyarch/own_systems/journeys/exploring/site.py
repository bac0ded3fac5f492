"""Follows the links of a site, and sends each form once.  What creates comes first, and what deletes last."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence

from polyarch.own_systems.journeys.exploring import hints
from polyarch.own_systems.journeys.exploring.addresses import are_alike, has_a_token, route_of
from polyarch.own_systems.journeys.exploring.entrance import Entrance
from polyarch.own_systems.journeys.exploring.forms import Filling, Form
from polyarch.own_systems.journeys.exploring.pages import Page
from polyarch.own_systems.journeys.exploring.submitting import SCRIPTED, send_form, submit
from polyarch.own_systems.journeys.exploring.trail import Outcome, Person, Point, Trail

OUT_OF_BOUNDS = "the exploration ended before its turn"
LOCKS_OUT = "it would lock the explorer out"
_ROUNDS = 3
"""Times that the site is read, since what a write has made may appear on any page."""
_PAGES_PER_WRITE = 4
_PER_ROUTE, _QUERIES_PER_PATH = 2, 4
"""Pages of one route that are read, and different queries of one path."""
_VARIANTS = 6
"""Forms with one key that are tried, and pages that are read of a route whose forms vary."""
_TOO_MANY = f"only {_VARIANTS} forms of its kind are tried"
_TRIES, _MORE_TRIES = 4, 7
"""For a form, and for one that may write a table that nothing has written yet."""
_MOST_REPEATS = 8
"""Writes that the second person makes too."""
_KEPT_PAGES = 5
"""Pages that stay in the journey although they lead to no write, so that a load has reads."""
_NAMED = 3
"""Fields by which a form that was not reached is named."""

_Key = tuple[str, ...]


class Site:
    """The pages and forms that the first person has seen."""

    def __init__(self, trail: Trail, entrance: Entrance) -> None:
        self.trail, self.entrance = trail, entrance
        self.person = trail.people[0]
        self.forms: dict[_Key, Form] = {}
        """By signature, each on the latest page that had it, so that the newest thing gets deleted."""
        self.documents: list[str] = []
        """Links that may lead to an OpenAPI document."""
        self._targets = defaultdict[str, list[str]](list)
        """By route, the pages that were read or are waiting."""
        self._waiting: list[str] = []
        self._unread = defaultdict[str, dict[str, None]](dict)
        """By route, the pages for which there was no room."""
        self._varying: dict[str, str] = {}
        """The routes whose pages differ in the fields of a form, each with the name of that form."""
        self._found_on: dict[str, str] = {}
        self._tried: set[_Key] = set()
        self._done: set[_Key] = set()
        self._kept: set[str] = set()
        """The names of the forms that the journey sends."""
        self._problems: dict[_Key, str] = {}
        self._last_forms: set[_Key] = set()
        """The forms that have turned out to delete, or to spoil the site."""
        self._last_links: dict[str, str] = {}
        self._is_ending = False
        self._read = Counter[str]()
        """By first part of the path, the number of pages that were read."""
        self._repeats, self._kept_pages = 0, set[str]()
        self._home: tuple[object, ...] = ()
        self._language = ""

    async def create_and_edit(self, beginnings: Iterable[str]) -> None:
        """Make the writes that take nothing away."""
        trail = self.trail
        self._home = await self._look_at_home()
        self._add_links(beginnings, "", is_result=True)
        for _ in range(_ROUNDS):
            kinds = len(trail.kinds)
            await self._work_off()
            if len(trail.kinds) == kinds or not trail.may_go_on:
                break
            self._tried = set(self._done)
            self._waiting = [targets[-1] for route, targets in self._targets.items() if "?" not in route]

    async def delete(self) -> None:
        """Make the remaining writes, those deep in the site first, since they depend on the others."""
        self._is_ending, self._waiting = True, []
        for route in sorted(self._last_links, key=_depth, reverse=True):
            if self.trail.may_go_on:
                await self._visit(self._last_links[route])
                await self._delete_below(_depth(route))
        await self._delete_below((0, 0))
        self._list_what_was_missed()

    def _list_what_was_missed(self) -> None:
        """If another form of its route has worked, a form is listed with its fields."""
        missed, sent = self.trail.missed, {name for name, *_ in self._done}
        for name in sent:
            missed.pop(name, None)
            missed.pop(name.split()[1], None)  # a script sends it too
        routes = sent | {name.partition(" (")[0] for name in sent}
        for form in self._open_forms():
            self._problems.setdefault(form.signature, OUT_OF_BOUNDS)
        for signature, problem in self._problems.items():
            name, *fields = signature
            if name not in routes:
                missed.setdefault(name, problem)
            elif signature not in self._done:
                missed.pop(name, None)
                missed[f"{name} with {_some(fields)}"] = problem
        for route, name in self._varying.items():
            if self._unread[route]:
                missed[f"{name} with other fields"] = _TOO_MANY

    async def _delete_below(self, depth: tuple[int, int]) -> None:
        """Send the forms that are at least so deep.  One deletion may bring up further forms."""
        while self.trail.may_go_on:
            forms = [form for form in self._open_forms() if _depth(form.name) >= depth or not _ends(form)]
            if not forms:
                return
            await self._write(max(reversed(forms), key=lambda form: (not _ends(form), _depth(form.name))))

    async def _work_off(self) -> None:
        trail = self.trail
        while trail.may_go_on:
            promising = trail.untouched_words()
            self._waiting.sort(key=lambda target: self._turn_of_a_page(target, promising))
            pages, self._waiting = self._waiting[:_PAGES_PER_WRITE], self._waiting[_PAGES_PER_WRITE:]
            for target in pages:
                if trail.may_go_on:
                    await self._visit(target)
            forms = [form for form in self._open_forms() if not self._is_last(form)]
            if forms and trail.may_go_on:
                await self._write(min(forms, key=lambda form: _turn_of_a_form(form, promising)))
            elif not self._waiting:
                return

    def _open_forms(self) -> list[Form]:
        return [form for key, form in self.forms.items() if key not in self._tried]

    def _is_last(self, form: Form) -> bool:
        return form.signature in self._last_forms or bool(form.passwords) or _ends(form)

    def _turn_of_a_page(self, target: str, promising: set[str]) -> tuple[object, ...]:
        """New routes come first, and among those the least known part of the site."""
        route = route_of(target)
        is_likely = hints.CREATES.search(route) or hints.stems_of(route) & promising
        return "?" in route, self._targets[route][0] != target, not is_likely, self._read[_part_of(route)]

    # -- reading ------------------------------------------------------------------------------------------

    async def _open(self, person: Person, target: str, depth: int = 2) -> Outcome:
        """Read a page.  If its address has a token, the page that gave it becomes a step too."""
        if depth and has_a_token(target) and self._found_on.get(target):
            await self._open(person, self._found_on[target], depth - 1)
        return await self.trail.get(person, target)

    async def _visit(self, target: str) -> None:
        """Read a page.  A link may write too."""
        trail, route = self.trail, route_of(target)
        self._read[_part_of(route)] += 1
        start = await trail.here()
        outcome = await self._open(self.person, target)
        page = outcome.page
        if outcome.status == 405:
            trail.missed.setdefault(route, SCRIPTED)
        if outcome.work and outcome.is_accepted and trail.is_new(outcome):
            if not await self._keep(start, outcome):
                self._last_links.setdefault(route, target)
                return
        elif not outcome.work and self._is_worth_a_step(page):
            self._kept_pages.add(route_of(page.target))
        else:
            await trail.back_to(start)
        self._note(page, is_result=False)

    def _is_worth_a_step(self, page: Page) -> bool:
        is_new = page.status == 200 and route_of(page.target) not in self._kept_pages
        return is_new and not page.forms and len(self._kept_pages) < _KEPT_PAGES

    def _note(self, page: Page, *, is_result: bool) -> None:
        if page.status >= 400:
            return
        for form in page.forms:
            if hints.LOCKS_OUT.search(form.words) or hints.STOPS_THE_SERVER.search(form.words):
                self.trail.missed[form.name] = LOCKS_OUT
            elif not (form.is_login or hints.LOGS_OUT.search(form.words) or self._is_a_sign_up(form)):
                self._note_form(form, page)
        for target in page.scripted_writes():
            self.trail.missed.setdefault(route_of(target), SCRIPTED)
        self._add_links(page.links(), page.target, is_result=is_result)

    def _note_form(self, form: Form, page: Page) -> None:
        if form.signature in self.forms:
            self.forms[form.signature] = form
            return
        namesakes = [known for known in self.forms.values() if known.name == form.name]
        if any(_has_become(known, form, page) for known in namesakes):
            return
        if sum(known.key == form.key for known in namesakes) >= _VARIANTS:
            self.trail.missed[f"{form.name} with other fields"] = _TOO_MANY
            return
        self.forms[form.signature] = form
        route = route_of(form.page)
        if any(known.page != form.page and route_of(known.page) == route for known in namesakes):
            self._varying[route] = form.name
            self._add_links(self._unread.pop(route, ()), "", is_result=False)

    def _is_a_sign_up(self, form: Form) -> bool:
        return any(form.key == known.key for known in self.entrance.sign_ups)

    def _add_links(self, targets: Iterable[str], page: str, *, is_result: bool) -> None:
        """``is_result``: whether a write has led to the page, which may therefore link to something new."""
        for target in targets:
            route = route_of(target)
            if hints.LOGS_OUT.search(target) or hints.STOPS_THE_SERVER.search(target):
                continue
            if target != page:
                self._found_on.setdefault(target, page)
            if hints.OPENAPI.search(target) and target not in self.documents:
                self.documents.append(target)
            if hints.ENDS.search(route):
                if not self._is_ending:
                    self._last_links[route] = target
            elif self._has_room_for(target, route, is_result=is_result):
                self._targets[route].append(target)
                self._waiting.append(target)
                self._unread[route].pop(target, None)
            elif target not in self._targets.get(route, ()):
                self._unread[route][target] = None

    def _has_room_for(self, target: str, route: str, *, is_result: bool) -> bool:
        known = self._targets.get(route, [])
        if route in self._varying:
            return target not in known and len(known) < _VARIANTS
        if "?" not in route:
            return target not in known and len(known) < _PER_ROUTE * (1 + is_result)
        path = route.partition("?")[0]
        queries = sum(other.startswith(f"{path}?") for other in self._targets)
        return not known and (queries < _QUERIES_PER_PATH or "=" in route)

    # -- writing ------------------------------------------------------------------------------------------

    async def _write(self, known: Form) -> None:
        trail, signature = self.trail, known.signature
        self._tried.add(signature)
        if any(signature[1:] == done[1:] and are_alike(known.name, done[0]) for done in self._done):
            return  # the same form, for a thing with a name that the explorer has not chosen
        start = await trail.here()
        outcome, problem = await self._submit(self.person, known)
        if outcome is None or problem:
            trail.missed[known.name] = self._problems[signature] = problem
            await trail.back_to(start)
            return
        is_new = trail.is_new(outcome)
        is_another_form = known.name in self._kept and not outcome.removes
        if not (is_new or is_another_form):  # another button has done the same
            self._done.add(signature)
            await trail.back_to(start)
        elif await self._keep(start, outcome):
            self._done.add(signature)
            self._kept.add(known.name)
            self._note(outcome.page, is_result=True)
            self._add_links([outcome.page.target, known.page], "", is_result=True)
            if is_new and outcome.work and not self._is_ending:
                await self._repeat(known, outcome, start)
        elif self._is_ending:
            trail.missed[known.name] = self._problems[signature] = LOCKS_OUT
        else:
            self._last_forms.add(signature)
            self._tried.remove(signature)

    async def _submit(self, person: Person, known: Form) -> tuple[Outcome | None, str]:
        """Open the form's page anew, so that the journey has the source of its tokens."""
        trail = self.trail
        page = (await self._open(person, known.page)).page
        form = _found_again(known, page)
        if form is None:
            return None, "its page no longer had the form"
        is_promising = person is self.person and hints.stems_of(form.name) & trail.untouched_words()
        filling = Filling(trail.values, person.account)
        return await submit(trail, person, page, form, filling, _MORE_TRIES if is_promising else _TRIES)

    async def _repeat(self, form: Form, first: Outcome, before: Point) -> None:
        """Let the second person make the same write, so that the two can race.  ``before``: the first."""
        trail = self.trail
        if len(trail.people) < 2 or self._repeats >= _MOST_REPEATS or not trail.may_go_on:
            return
        start = await trail.here()
        outcome, problem = await self._submit(trail.people[1], form)
        is_alike = outcome and outcome.tables & first.tables and not outcome.removes
        if outcome and is_alike and not problem and await self._look_at_home() == self._home:
            outcome.exchange.has_effect = outcome.exchange.changes_data = True
            self._repeats += 1
            return
        await trail.back_to(start)
        if outcome and outcome.is_too_late:
            await self._keep_a_refusal(trail.people[1], form)
        elif outcome is None and not await self._is_offered(self.person, form):
            await self._repeat_from_an_old_page(trail.people[1], form, before)

    async def _is_offered(self, person: Person, known: Form) -> bool:
        start = await self.trail.here()
        form = await self._form_for(person, known)
        await self.trail.back_to(start)
        return form is not None

    async def _form_for(self, person: Person, known: Form) -> Form | None:
        return _found_again(known, (await self._open(person, known.page)).page)

    async def _repeat_from_an_old_page(self, second: Person, known: Form, before: Point) -> None:
        """A page may stop offering the last seat.  So the second person opens it before the first writes."""
        trail = self.trail
        if not await trail.back_to(before):
            return
        form = await self._form_for(second, known)
        if form is None:
            await trail.back_to(before)
        first, problem = await self._submit(self.person, known)
        if first is None or problem:
            return
        trail.keep(first)
        if form:
            await self._send_too_late(second, form, await trail.here())

    async def _keep_a_refusal(self, person: Person, known: Form) -> None:
        """A request for the last seat, for example, may succeed in a race with the one that took it."""
        start = await self.trail.here()
        if form := await self._form_for(person, known):
            await self._send_too_late(person, form, start)
        else:
            await self.trail.back_to(start)

    async def _send_too_late(self, person: Person, form: Form, start: Point) -> None:
        trail = self.trail
        outcome = await send_form(trail, person, form, Filling(trail.values, person.account))
        if outcome.is_too_late:
            self._repeats += 1
        else:
            await trail.back_to(start)

    async def _keep(self, start: Point, outcome: Outcome) -> bool:
        """Keep a write, or undo it if it spoils the site for the others.  Returns whether it was kept."""
        trail, page = self.trail, outcome.page
        is_too_early = outcome.removes and not self._is_ending
        looks_as_usual = page.status == 200 and page.language == self._language and not page.asks_for_a_login
        if not is_too_early and (looks_as_usual or await self._look_at_home() == self._home):
            trail.keep(outcome)
            return True
        await trail.back_to(start)
        if await self._look_at_home() != self._home and self.person.has_account:
            await self.entrance.log_in(self.person)  # no rewind brings back a session that was in memory
        return False

    async def _look_at_home(self) -> tuple[object, ...]:
        """What shows that the person is still logged in, and that the site is still the same."""
        start = await self.trail.here()
        page = (await self.trail.get(self.person, self.person.home)).page
        await self.trail.back_to(start)
        if not self._home:
            self._language = page.language
        return page.status, page.language, page.asks_for_a_login


def _found_again(known: Form, page: Page) -> Form | None:
    """The form on a later reading of its page, where it may list other rows."""
    alike = (form for form in page.forms if form.key == known.key)
    return max(alike, key=lambda form: form.signature == known.signature, default=None)


def _has_become(known: Form, form: Form, page: Page) -> bool:
    """Whether the page's form is a known one that has only gained or lost rows."""
    are_nested = known.field_names < form.field_names or known.field_names > form.field_names
    return are_nested and known.page == form.page and _found_again(known, page) is form


def _some(fields: Sequence[str]) -> str:
    if len(fields) > _NAMED:
        return f"{', '.join(fields[:_NAMED])} and more"
    return ", ".join(fields) or "no field"


def _turn_of_a_form(form: Form, promising: set[str]) -> tuple[object, ...]:
    """Parents are made before their children."""
    return (
        not hints.CREATES.search(form.words),
        not hints.stems_of(form.name) & promising,
        form.name.count("*"),
    )


def _ends(form: Form) -> bool:
    return bool(hints.ENDS.search(form.words))


def _depth(route: str) -> tuple[int, int]:
    return route.count("*"), route.count("/")


def _part_of(route: str) -> str:
    return "/".join(route.split("/")[:3])
