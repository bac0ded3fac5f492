"""A description that is changed in the page of ``choose --view``."""

import re
import signal
import subprocess
import sys

import pytest
from test_page import serious

import polyarch as pa

pytestmark = pytest.mark.browser

TEXT = (
    "application: </textarea><img src=x>\nrate: 1  # mine\nrequests: {get: {size: 0B, steps: [web 10ms]}}\n"
)
CHANGE_AND_DOWNLOAD = """() => {
  const rate = document.getElementById("rate");
  rate.value = "400";
  rate.dispatchEvent(new Event("input"));
  document.getElementById("yaml").click();
}"""
BROKEN_WORDS = """() => {
  const texts = document.createTreeWalker(document.getElementById("result"), NodeFilter.SHOW_TEXT);
  const broken = [];
  while (texts.nextNode()) {
    for (const word of texts.currentNode.data.matchAll(/\\w+/g)) {
      const range = new Range();
      range.setStart(texts.currentNode, word.index);
      range.setEnd(texts.currentNode, word.index + word[0].length);
      if (range.getClientRects().length > 1) broken.push(word[0]);
    }
  }
  return broken;
}"""


def test_the_answer_follows_the_controls_and_the_editor(browser, tmp_path):
    (file := tmp_path / "app.yaml").write_text(TEXT)
    command, errors = [sys.executable, "-m", "polyarch", "choose", file, "--rate", "100", "--view"], []
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as run:
        try:
            page = browser.new_page(viewport={"width": 1400, "height": 900})
            page.on("pageerror", lambda error: errors.append(str(error)))
            page.goto(re.search(r"http://\S+", run.stderr.readline())[0])
            page.locator("#status.confirmed").wait_for()
            assert page.locator("dd").all_inner_texts()[:2] == ["35 USD", "server: cores 51 %"]
            assert serious(page) == []

            page.fill("#rate", "300")
            page.locator("dd", has_text="70 USD").wait_for()
            page.fill("#expect", "cost<50")
            page.get_by_text("it misses cost<50").wait_for()
            page.fill("#expect", "")
            page.select_option("#survive", "any")
            page.locator("dd", has_text="175 USD").wait_for()
            with page.expect_download() as download:
                page.click("#yaml")
            download.value.save_as(saved := tmp_path / "saved.yaml")
            assert pa.choose(saved, workers=1).best.cost == 175
            page.select_option("#zones", "3")
            page.reload()
            page.locator("svg text", has_text="zone 3").wait_for()
            assert page.input_value("#survive") == "any"
            for button, part in (
                ("#yaml", "rate: 300  # mine"),
                ("#svg", "zone 3"),
                ("#mermaid", "3 x 2 cores"),
            ):
                with page.expect_download() as download:
                    page.click(button)
                assert part in download.value.path().read_text()

            with page.expect_download() as download:  # before the page has asked for the new answer
                page.evaluate(CHANGE_AND_DOWNLOAD)
            assert "rate: 400  # mine" in download.value.path().read_text()
            page.set_viewport_size({"width": 390, "height": 800})
            assert page.evaluate(BROKEN_WORDS) == []

            text = page.input_value("#text")
            page.fill("#text", text.replace("requests:", "request:"))
            page.get_by_text("unknown key 'request'").wait_for()
            page.fill("#rate", "500")
            page.reload()
            page.get_by_text("unknown key 'request'").wait_for()
            assert [page.input_value(one) for one in ("#rate", "#zones", "#survive")] == ["500", "3", "any"]
            assert "Choose replicated" in page.inner_text("#result")
            with page.expect_download() as download:
                page.click("#yaml")
            assert "rate: 500" in download.value.path().read_text()
            page.fill("#text", text)
            page.locator("#lines div", has_text="rate: 500").wait_for()

            page.fill("#text", TEXT.replace("rate: 1", "rate: <img src=x>"))
            page.get_by_text("Line 2: rate takes").wait_for()
            assert page.locator("#lines .wrong").text_content().startswith("rate:")
            assert page.locator("img").count() == 0
            page.close()
            run.send_signal(signal.SIGINT)
            assert "Choose replicated" in run.communicate(timeout=30)[0]
        finally:
            run.kill()
    assert (errors, run.returncode, file.read_text()) == ([], 0, TEXT)
