"""The report of ``compare`` on a phone."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.browser


def test_it_opens_briefly_cuts_no_table_and_has_readable_labels(show, tmp_path):
    arguments = [
        "shop",
        "client_server,replicated,microservices",
        "--on",
        "sim",
        "--duration",
        "1",
        "--report",
    ]
    command = [sys.executable, "-m", "polyarch", "compare", *arguments, tmp_path]
    subprocess.run(command, check=True, capture_output=True)
    page = show(tmp_path / "index.html", 375, java_script_enabled=False)
    found = page.evaluate(
        """() => {
          const all = (selector) => [...document.querySelectorAll(selector)];
          for (const folded of all("details")) folded.open = true;
          const answer = document.querySelector(".answer"), style = getComputedStyle;
          const labels = all("svg text").filter((text) => text.checkVisibility());
          const sizes = labels.map((text) => parseFloat(style(text).fontSize) * text.getScreenCTM().a);
          return {
            lines: answer.clientHeight / parseFloat(style(answer).lineHeight),
            cut: all(".scroll, html").filter((box) => box.scrollWidth > box.clientWidth).length,
            smallest: Math.min(...sizes),
          };
        }"""
    )
    assert found["lines"] <= 5
    assert found["cut"] == 0
    assert found["smallest"] >= 11
