"""Finds the topic of ``polyarch answer`` that is nearest to a question typed in words."""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Iterable

from polyarch.cli import output
from polyarch.cli.syllabus import SYLLABUS
from polyarch.evidence.answers import ANSWERS
from polyarch.evidence.headings import word_for
from polyarch.evidence.subjects import SUBJECTS
from polyarch.evidence.topics import topics
from polyarch.experiment import catalogue

_ASKING = frozenset({
    "what", "how", "why", "when", "which", "who", "where", "does", "do", "is", "are", "can", "should", "will",
    "explain",
})  # fmt: skip
_FILLERS = _ASKING | {
    "a", "an", "the", "of", "to", "in", "on", "for", "with", "and", "or", "if", "it", "its", "i", "we", "you",
    "be", "by", "at", "as", "about", "much", "many", "mean", "happen", "happens", "work", "works", "use",
    "used", "there", "this", "that", "s", "between", "than",
}  # fmt: skip
_NAME_WEIGHT = 3.0
"""How much more a word counts if it is part of a topic's name, and the question has the whole name."""


def is_question(text: str) -> bool:
    """Whether a text is a question, and not a heading or the name of a file."""
    words = text.lower().split()
    return len(words) > 1 and (text.endswith("?") or words[0] in _ASKING)


def topic_of(question: str) -> str | None:
    """The name of the nearest topic; None unless the question has its name, or mostly words of its texts."""
    asked = _stems(question)
    for questions in SYLLABUS.values():
        for words, listed in questions.items():
            if _stems(listed) == asked:
                return _resolved(words)
    texts = _texts()
    frequency = Counter(stem for stems in texts.values() for stem in stems)

    def rarity(stems: Iterable[str]) -> float:
        return sum(math.log(1 + len(texts) / max(1, frequency[stem])) for stem in sorted(stems))

    named: dict[str, float] = {}
    for name in (*texts, *catalogue.WORDS, *catalogue.TOPIC_WORDS):
        if (stems := _stems(name)) and stems <= asked:
            # An architecture's own name is more telling than a general word that leads to an example.
            weight = _NAME_WEIGHT * (2 if name in texts else 1) * len(stems) * math.log(len(texts))
            named[_resolved(name)] = max(weight, named.get(_resolved(name), 0.0))
    scores = {
        name: named.get(name, 0.0) + rarity(asked & stems)
        for name, stems in texts.items()
        if name in named or len(asked & stems) >= max(2, 0.6 * len(asked))
    }
    return max(scores, key=lambda name: scores[name], default=None)


def _resolved(words: str) -> str:
    word = word_for(words)
    word = catalogue.TOPIC_WORDS.get(word, word)
    return word if word in SUBJECTS or word in topics() else catalogue.WORDS.get(word, word)


def _texts() -> dict[str, frozenset[str]]:
    """For each topic, the stems of its name, its summary and its questions."""
    texts = {name: [output.summary(kind)] for name, kind in catalogue.architectures().items()}
    texts |= {name: [output.summary(kind)] for name, kind in topics().items()}
    texts |= {name: [subject.question] for name, subject in SUBJECTS.items()}
    for name, answers in ANSWERS.items():
        texts[name] += [shown.asks for shown in answers]
    for questions in SYLLABUS.values():
        for words, question in questions.items():
            texts[_resolved(words)].append(question)
    return {name: _stems(" ".join([name, *parts])) for name, parts in texts.items()}


def _stems(text: str) -> frozenset[str]:
    """The telling words of a text, without the endings that vary."""
    words = [word for word in re.findall(r"[a-z0-9]+", text.lower()) if word not in _FILLERS]
    return frozenset(
        re.sub(r"(?<=...)(i[sz]ation|ing|ion|e[ds]|cy|[est])$", "", word.removesuffix("s")) for word in words
    )
