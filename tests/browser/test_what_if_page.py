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
