"""Secrets that were typed in a recording appear in nothing that ``break`` prints or saves."""

import json
import random
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from planted_secrets import named_secrets, planted, post, word

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

FILES = {"json": "baseline.json", "junit": "junit.xml", "sarif": "found.sarif", "summary": "summary.md"}


def polyarch(*words):
    """What a command prints, which must find the bugs."""
    done = subprocess.run([sys.executable, "-m", "polyarch", *words], capture_output=True, text=True)
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stdout + done.stderr


def pattern_of(secret):
    """A few digits may also be a measurement, so they count only where a value would be quoted."""
    if secret.isdigit() and len(secret) < 6:
        return rf"(?:= ?|(?<!=)\"|&quot;|becomes? |paid: |save |got ){secret}(?![\d.])"
    return r"(?<![\d.])" + re.escape(secret[:7]).replace(r"\ ", r"[\s+]")


@pytest.mark.parametrize("seed", [0])
def test_planted_secrets_appear_in_no_output(tmp_path, monkeypatch, seed):
    monkeypatch.chdir(shutil.copytree(Path(__file__).with_name("projects") / "indiscreet", tmp_path / "shop"))
    dice = random.Random(seed)
    # The test of drafts sends all of them.  Here, each request must be watched until the system is quiet.
    others = dice.sample(list(planted(dice)), 4)
    typed, weak = named_secrets(dice), word(dice)[:8]
    payment = post({**typed, "street": "Mill Lane"}, target=f"/pay?f1={weak}")
    requests = [*(request for _, request, _ in others), payment]
    Path("../sent.json").write_text(json.dumps([(r.target, r.headers, r.body.decode()) for r in requests]))

    options = [f"--{option}={file}" for option, file in FILES.items()]
    printed = polyarch(
        "break", "--on=local", "--tests=python3 use.py ../sent.json", "--full", "--report=report", *options
    )
    assert "(POST /pay?*=***)\n" in printed
    assert "Mill Lane" in next(Path(".polyarch").glob("race-pay-*.json")).read_text()

    outputs = {"terminal": printed}
    saved = [file for file in Path(".polyarch").iterdir() if file.suffix in (".json", ".yaml")]
    pages = list(Path("report").iterdir())
    assert any(file.suffix == ".html" for file in pages)
    outputs |= {str(file): Path(file).read_text() for file in (*FILES.values(), *saved, *pages)}
    secrets = [weak, *typed.values(), *(secret for secret, _, _ in others)]
    leaks = [
        (name, text[max(0, found.start() - 60) : found.end()])
        for name, text in outputs.items()
        for secret in secrets
        if (found := re.search(pattern_of(secret), text))
    ]
    assert not leaks
