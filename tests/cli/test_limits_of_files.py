"""Each command refuses a file past its limit with one line, and the documentation states every limit."""

import gzip
import json
from pathlib import Path

import pytest

from polyarch.core import limits
from polyarch.own_systems.description.container_paths import CONFIGURATION

COMMANDS = {
    "replay FILE": limits.SCHEDULE,
    "view FILE --no-browser": limits.RECORDING,
    "verify FILE": limits.HISTORY,
    "run single_server kv --profile FILE": limits.PROFILE,
    "export single_server kv --from FILE": limits.RECORD,
    "run three_tier shop --on sim --trace FILE": limits.TRACE,
}


@pytest.mark.parametrize("command", COMMANDS)
def test_a_file_past_a_limit_is_refused(polyarch, tmp_path, command):
    limit, words = COMMANDS[command], command.replace("FILE", "file").split()
    with open(tmp_path / "file", "wb") as file:
        file.truncate(limit.megabytes * 10**6 + 1)
    assert f"the limit for {limit.what} is {limit.megabytes} MB" in polyarch.complaint(*words)
    if limit.depth:
        (tmp_path / "file").write_bytes(gzip.compress(b'{"a":' + b"[" * 10_000 + b"]" * 10_000 + b"}"))
        assert f"the limit for {limit.what} is {limit.depth} levels" in polyarch.complaint(*words)


def test_a_baseline_and_a_servers_configuration_have_limits(polyarch, tmp_path):
    (tmp_path / "compose.yaml").write_text("services: {web: {command: env}}")
    with open(tmp_path / "Caddyfile", "wb") as file:
        file.truncate(10**9)
    words = "run", tmp_path / "compose.yaml", "--on", "local"
    assert "the limit for a record is" in polyarch.complaint(*words, "--baseline", "Caddyfile")
    (tmp_path / "compose.yaml").write_text(
        "services: {web: {image: caddy, volumes: ['./Caddyfile:/etc/caddy/Caddyfile']}}"
    )
    assert "the limit for a server's configuration file is 5 MB" in polyarch.complaint(*words)


def test_deep_edn_is_refused_with_its_line(polyarch, tmp_path):
    (tmp_path / "h.edn").write_text("\n{:value #{" + "[" * 500_000 + "]" * 500_000 + "}}")
    assert "line 2: nested too deeply" in polyarch.complaint("verify", "h.edn")


@pytest.mark.parametrize("levels", [70, 10_000])
@pytest.mark.parametrize("model", ["list-append", "register"])
@pytest.mark.parametrize(
    "line",
    [
        '{"process": 0, "type": "ok", "f": "txn", "value": %s}',
        "{:process 0, :type :ok, :f :txn, :value %s}",
        "INFO jepsen.util - 0 :ok :txn %s",
    ],
)
def test_a_deep_history_is_refused_with_the_limit_in_every_format(polyarch, tmp_path, line, model, levels):
    (tmp_path / "h").write_text(line % ("[" * levels + "]" * levels))
    assert "the limit for a history is 64 levels" in polyarch.complaint("verify", "h", "--model", model)


@pytest.mark.parametrize(("column", "why"), [("source", "refers to a process"), ("sent", "differ in length")])
def test_a_damaged_recording_is_refused(polyarch, tmp_path, column, why):
    stored = Path(__file__).parents[1] / "releases" / "stored" / "recording.json.gz"
    recording = json.loads(gzip.decompress(stored.read_bytes()))
    recording["runs"][0]["messages"][column][:1] = [999] if column == "source" else []
    (tmp_path / "r.json").write_text(json.dumps(recording))
    assert why in polyarch.complaint("view", "r.json", "--no-browser")


def test_the_documentation_states_every_limit():
    page = (Path(__file__).parents[2] / "docs/reference/limits.md").read_text()
    for one in (
        value for value in (*vars(limits).values(), CONFIGURATION) if isinstance(value, limits.Limit)
    ):
        values = f"{one.values:,}" if one.values else "-"
        assert f"| {one.what} | {one.megabytes} MB | {one.depth or '-'} | {values} |" in page
