"""Finds the topic of ``polyarch answer`` that a question or a heading in the user's own words means.

A topic is chosen only if the words name it, and nothing in them points elsewhere.  Otherwise the nearest
topics are offered, because the nearest one can be the opposite of what was asked.
"""

import functools
import inspect
import math
import re
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from polyarch.cli import output
from polyarch.cli.syllabus import SYLLABUS
from polyarch.evidence.answers import ANSWERS
from polyarch.evidence.headings import word_for
from polyarch.evidence.subjects import SUBJECTS
from polyarch.evidence.topics import topics
from polyarch.experiment import catalogue

_ARTICLES = frozenset({"a", "an", "the", "any"})
_FILLERS = _ARTICLES | {
    "what", "how", "why", "when", "which", "who", "where", "does", "do", "is", "are", "can", "should", "will",
    "explain", "of", "to", "in", "on", "for", "with", "and", "or", "if", "it", "its", "i", "we", "you", "be",
    "by", "at", "as", "about", "much", "many", "mean", "happen", "happens", "work", "works", "use", "used",
    "there", "this", "that", "s", "between", "than", "versus", "vs", "me", "my", "architecture",
    "architectures", "system", "systems", "network", "networks", "algorithm", "protocol", "theorem",
}  # fmt: skip
_NEGATIONS = frozenset({"no", "non", "not", "without"})
_PARAPHRASES = {
    "quorum": (
        "old value", "old data", "stale", "outdated value", "out of date", "own write", "your writes",
        "latest write", "replicas disagree", "replication lag",
    ),
    "primary_backup": ("old value", "stale", "own write", "lose a write", "lost write", "two leaders"),
    "two_phase_commit": ("in doubt", "voted yes", "all or nothing"),
    "logical_clocks": ("happened before", "order of events"),
}  # fmt: skip
"""By topic: everyday words for its subject, which make it one of the topics that are offered."""
_COMMON = 0.2
"""A word that this share of the topics use points to none of them."""
_OFFERED = 3


class _Text(NamedTuple):
    """The stems of what is written about a topic."""

    short: frozenset[str]
    """Of its name, its summary and its questions."""
    whole: frozenset[str]
    """Also of its answers, and of the description in its file."""


class _Mention(NamedTuple):
    """A name or a textbook's word in a question."""

    name: str
    topic: str
    places: range
    """The positions of its words."""


def topic_of(question: str) -> str | None:
    """The name of the topic; None if the question does not leave exactly one."""
    listed = {_stems(one): _resolved(name) for part in SYLLABUS.values() for name, one in part.items()}
    if _stems(question) in listed:
        return listed[_stems(question)]
    words = _words(question)
    mentions = _mentions(words)
    named = {_stem(words[at]) for one in mentions for at in one.places if words[at] not in _FILLERS}
    fitting = [
        one for one in mentions if named <= _known_to(one, words) and not _is_qualified(one, words, named)
    ]
    own = [one for one in mentions if one.name == one.topic]
    if own:  # a topic's own name says more than a general word that leads to an example
        fitting = [one for one in fitting if one in own] if len({one.topic for one in own}) == 1 else []
    found = {one.topic for one in fitting if own or not _rivals(one, words)}
    return found.pop() if len(found) == 1 else None


def nearest_topics(question: str) -> list[str]:
    """Up to three topics, of which the first has most in common with the question."""
    asked, texts = set(_stems(question)), _texts()
    words = _words(question)
    mentions = _mentions(words)
    rivals = {rival for one in mentions for rival in _rivals(one, words)}
    named = {one.topic for one in mentions} | _paraphrased(question)

    def score(name: str) -> float:
        shared = (*sorted(asked & texts[name].whole), *sorted(asked & texts[name].short) * 2)
        return sum(-math.log(_share(stem)) for stem in shared)

    related = [name for name in texts if name in named or score(name)]
    return sorted(related, key=lambda name: (name not in rivals, name not in named, -score(name)))[:_OFFERED]


def products_in(question: str) -> list[str]:
    """The sentences that place the products which a question names."""
    examples = {word: text for subject in SUBJECTS.values() for word, text in subject.examples.items()}
    return [text for word, text in examples.items() if word in _words(question)]


def _mentions(words: Sequence[str]) -> list[_Mention]:
    """The names in a question, apart from those that are part of a longer one."""
    telling = [at for at, word in enumerate(words) if word not in _FILLERS]
    stems = tuple(_stem(words[at]) for at in telling)
    found = [
        _Mention(name, _resolved(name), range(telling[start], telling[start + len(wanted) - 1] + 1))
        for name in (*_texts(), *catalogue.WORDS, *catalogue.TOPIC_WORDS)
        if (wanted := _stems(name))
        for start in range(len(stems))
        if stems[start : start + len(wanted)] == wanted
    ]

    def fit(one: _Mention) -> tuple[int, bool]:
        return len(one.places), _words(one.name) == [words[at] for at in one.places]

    def is_hidden(one: _Mention) -> bool:
        return any({*one.places} <= {*other.places} and fit(other) > fit(one) for other in found)

    return [one for one in found if not is_hidden(one)]


def _rivals(mention: _Mention, words: Sequence[str]) -> set[str]:
    """The other examples of a general term that a further word points to, as ``token`` does for ``mutual
    exclusion``."""
    if mention.name == mention.topic:
        return set()
    term, texts = set(_stems(mention.name)), _texts()
    further = {_stem(word) for word in words if word not in _FILLERS} - term - texts[mention.topic].short
    rare = {stem for stem in further if _share(stem) < _COMMON}
    return {name for name, text in texts.items() if term <= text.whole and rare.intersection(_stems(name))}


def _paraphrased(question: str) -> set[str]:
    """The topics whose subject a question describes without naming it."""
    asked = f" {' '.join(_stems(question))} "
    return {
        topic
        for topic, phrases in _PARAPHRASES.items()
        if any(f" {' '.join(_stems(phrase))} " in asked for phrase in phrases)
    }


def _known_to(mention: _Mention, words: Sequence[str]) -> set[str]:
    return {*_texts()[mention.topic].whole, *(_stem(words[at]) for at in mention.places)}


def _is_qualified(mention: _Mention, words: Sequence[str], named: set[str]) -> bool:
    """Whether a neighbouring word may change its meaning, as in ``Merkle tree`` and ``cache coherence``."""
    start, stop = mention.places.start, mention.places.stop
    before = [word for word in words[:start] if word not in _ARTICLES]
    if _NEGATIONS.intersection(before[-1:]):
        return True
    neighbours = [*words[:start][-1:], *(words[stop : stop + 1] if mention.name != mention.topic else ())]
    stems = {_stem(word) for word in neighbours if word not in _FILLERS} - named
    return any(_share(stem) < _COMMON for stem in stems - _texts()[mention.topic].short)


def _resolved(words: str) -> str:
    word = word_for(words)
    word = catalogue.TOPIC_WORDS.get(word, word)
    return word if word in SUBJECTS or word in topics() else catalogue.WORDS.get(word, word)


@functools.cache
def _texts() -> dict[str, _Text]:
    kinds: dict[str, type] = {**catalogue.architectures(), **topics()}
    short = {name: [output.summary(kind)] for name, kind in kinds.items()}
    short |= {name: [subject.question] for name, subject in SUBJECTS.items()}
    long = {name: [inspect.getdoc(inspect.getmodule(kind)) or ""] for name, kind in kinds.items()}
    for name, answers in (*ANSWERS.items(), *((name, one.shown) for name, one in SUBJECTS.items())):
        short[name] += [shown.asks for shown in answers]
        long.setdefault(name, []).extend(f"{shown.who} {shown.says}" for shown in answers)
    for questions in SYLLABUS.values():
        for words, question in questions.items():
            short[_resolved(words)].append(question)
    texts = {}
    for name, parts in short.items():
        stems = frozenset(_stems(" ".join([name, *parts])))
        texts[name] = _Text(stems, stems.union(_stems(" ".join(long[name]))))
    return texts


@functools.cache
def _frequencies() -> Counter[str]:
    return Counter(stem for text in _texts().values() for stem in text.whole)


def _share(stem: str) -> float:
    """The share of the topics that use a word."""
    return _frequencies()[stem] / len(_texts())


def _words(text: str) -> list[str]:
    return re.findall(r"[a-z0-9]+", re.sub(r"peer.to.peer", "p2p", text.lower()))


def _stems(text: str) -> tuple[str, ...]:
    """The telling words of a text, without the endings that vary."""
    return tuple(_stem(word) for word in _words(text) if word not in _FILLERS)


def _stem(word: str) -> str:
    return re.sub(r"(?<=...)(i[sz]ation|i[sz]ed|ing|ion|e[ds]|cy|[est])$", "", word.removesuffix("s"))
