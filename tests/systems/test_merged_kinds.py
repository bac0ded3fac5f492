"""``replay`` finds its request after a repair has made two kinds of write one."""

import json
import shutil
from pathlib import Path

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]


def saved_finding(tmp_path, monkeypatch, address, request):
    monkeypatch.chdir(shutil.copytree(Path(__file__).with_name("projects") / "survey", tmp_path / "survey"))
    *steps, refused = (
        f"POST {address.format(number)} {json.dumps({'survey': number, 'answer': answer})}"
        for number, answer in enumerate(["owl", "wren", "lark", "dodo"], 1)
    )
    Path("polyarch.yaml").write_text(json.dumps({"journey": [*steps, {"ask": refused, "status": 404}]}))
    found = pa.break_(on="local", fault_kinds="partition")
    [finding] = found.findings
    assert (finding.kind, finding.request) == ("lost", request), found.text()
    return finding.repeat.split()[-1]


@pytest.mark.parametrize(
    ("address", "name"),
    [
        pytest.param("/survey/{}", "POST /survey/2", marks=pytest.mark.further),
        ("/survey", "POST /survey (2)"),
    ],
)
def test_only_a_test_of_its_own_request_ends_a_finding(tmp_path, monkeypatch, address, name):
    """Under one address, the third survey inherits the number of the second."""
    file = saved_finding(tmp_path, monkeypatch, address, name)
    codes = {}
    for changes in "merged honest", "merged", "idle":
        monkeypatch.setenv("CHANGES", changes)
        codes[changes] = pa.replay(file).exit_code
    assert codes == {"merged honest": 0, "merged": 1, "idle": 3}
