"""The first sentence of each answer is no accident of its seed."""

import re

import pytest

from polyarch import api
from polyarch.cli.stored_answers import stored_answer, stored_topic
from polyarch.evidence.answers import ANSWERS
from polyarch.evidence.sentences import filled, table_of
from polyarch.evidence.subjects import SUBJECTS
from polyarch.experiment import catalogue

SEEDS = 0, 100, 200  # the rounds of a comparison take the seeds that follow its own
AMOUNT = re.compile(r"(\d+(?:,\d{3})*(?:\.\d+)?)( m?s\b)?")
HEADLINES = {name: shown[:1] for name, shown in ANSWERS.items()}
HEADLINES |= {name: subject.shown[: subject.in_short] for name, subject in SUBJECTS.items()}
SIMULATED = {}
for name, those in HEADLINES.items():
    for shown in those:
        if "--on sim" in shown.command:
            SIMULATED.setdefault(shown.command, []).append((name, shown))


def amounts(sentence):
    found = AMOUNT.findall(sentence)
    return [float(digits.replace(",", "")) * (1000 if unit == " s" else 1) for digits, unit in found]


def disagreement(sentences):
    """The words must be equal, and each figure within a quarter of the mean, or a count within 3."""
    if len({AMOUNT.sub("#", sentence) for sentence in sentences}) > 1:
        return sentences
    for figures in zip(*map(amounts, sentences)):
        mean = sum(figures) / len(figures)
        is_count = all(figure.is_integer() and figure for figure in figures)
        if any(abs(figure - mean) > max(mean / 4, 3 * is_count) for figure in figures):
            return figures
    return None


def test_a_headline_that_depends_on_its_seed_is_noticed():
    assert disagreement(["30 % start cold", "17.5 % start cold", "10 % start cold"])
    assert disagreement(["blocked for 1 s", "blocked for 23.7 ms"])
    assert disagreement(["it rises from 1 to 2", "it falls from 1 to 2"])
    assert disagreement(["0 files are lost", "2 files are lost"])
    assert not disagreement(["it takes 992 ms", "it takes 1.03 s"])


@pytest.mark.slow
@pytest.mark.parametrize("sharing", SIMULATED.values(), ids=lambda sharing: sharing[0][0])
def test_a_headline_holds_for_three_seeds(sharing):
    first = sharing[0][1]
    results = [api.compare(first.job, first.who, seed=seed, **first.keywords) for seed in SEEDS]
    for name, shown in sharing:
        sentences = [filled(shown.says, table_of(result, shown)) for result in results]
        assert disagreement(sentences) is None, sentences
        stored = stored_topic(name) if name in SUBJECTS else stored_answer(catalogue.architecture(name))
        assert sentences[0] in stored.partition("\n")[0]
