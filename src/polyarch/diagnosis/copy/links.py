"""Tells which steps of a journey nobody could send, because an experiment has not given out their links."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from urllib.parse import unquote

from polyarch.core import Response
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.oracle.checkers.sequences import stored_values
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import Place, place_of


class Links:
    """What the people of one experiment have been told so far."""

    def __init__(self, seen: Observation) -> None:
        self._seen = seen
        self._answers: list[Response] = []
        self._sources: dict[Shown, bool] = {}
        """The steps that may not have given what they gave in the journey, and whether each has failed."""
        self._unmade_paths: set[str] = set()
        """The paths that name a row which a failed request did not make."""

    def note(self, response: Response) -> None:
        """Take the links of an answer."""
        self._answers.append(response)

    def doubt(self, step: Shown, *, has_failed: bool) -> None:
        """From now on, what only this step has given out in the journey must be given out again."""
        self._sources[step] = has_failed

    def lack(self, step: Shown, substitutes: Mapping[str, str]) -> bool:
        """Whether a step needs something that its person has not got."""
        for source, has_failed in self._sources.items():
            if has_failed and self._edits_an_unmade_row(step, source):
                self._unmade_paths.add(_path_of(step))
            for value in self._needs(step, source, has_failed=has_failed):
                if _is_first_given_by(source, value) and not self._is_at_hand(value, substitutes):
                    return True
        return _path_of(step) in self._unmade_paths

    def _needs(self, step: Shown, source: Shown, *, has_failed: bool) -> Iterator[str]:
        """The values that a step needs: its tokens, and its path if that names a row which was not made.
        After a success only a path counts, since an old token in a form may well be valid."""
        parts = ("path", "query", "field") if has_failed else ("path",)
        yield from (slot.value for slot in step.tokens if slot.part in parts)
        path = _path_of(step)
        unmade = _new_numbers(source.seen) - _new_numbers(self._seen)
        if not unmade.isdisjoint(path.split("/")):
            yield path

    def _edits_an_unmade_row(self, step: Shown, source: Shown) -> bool:
        """The client of an API gets only the id, and builds the path itself."""
        ids = _path_of(step).split("/")
        edited = {(place_of(row), row.key) for row in step.seen.changes if row.before and row.key in ids}
        return bool(edited) and edited <= _new_rows(source.seen) - _new_rows(self._seen)

    def _is_at_hand(self, value: str, substitutes: Mapping[str, str]) -> bool:
        """Whether a person has this value, or could guess it because the experiment has stored it again."""
        if value in substitutes or value in stored_values(self._seen):
            return True
        return any(value in _text_of(answer) for answer in self._answers)


def _is_first_given_by(source: Shown, value: str) -> bool:
    if value not in _text_of(source.response) or value in source.text:
        return False
    earlier = source.journey.shown[: source.at]
    return not any(value in step.text or value in _text_of(step.response) for step in earlier)


def _path_of(step: Shown) -> str:
    return unquote(step.sent.target.partition("?")[0])


def _new_rows(seen: Observation) -> set[tuple[Place, str]]:
    return {(place_of(change), change.key) for change in seen.changes if change.before is None}


def _new_numbers(seen: Observation) -> set[str]:
    return {key for _, key in _new_rows(seen) if key.isdecimal()}


def _text_of(response: Response) -> str:
    return unquote(f"{response.headers.get('location', '')} {response.body.decode(errors='replace')}")
