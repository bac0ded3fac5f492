"""A server that stands for the user's real data, and what every sandbox must do to spare it."""

import contextlib
import shutil
import socketserver
import threading
from pathlib import Path

import polyarch as pa

OWN_USE = ["licence", "rates"]


@contextlib.contextmanager
def ledger_project(folder, monkeypatch, host, address="127.0.0.1"):
    """Enter the project.  Yields the markers that its ledger has received."""
    markers = []

    class Ledger(socketserver.StreamRequestHandler):
        def handle(self):
            for line in self.rfile:
                markers.append(line.decode().strip())
                self.wfile.write(b"+OK\r\n")

    with socketserver.ThreadingTCPServer((address, 0), Ledger) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            outside = f"{host}:{server.server_address[1]}"
            monkeypatch.chdir(
                shutil.copytree(Path(__file__).parent / "systems/projects/ledger", folder / "app")
            )
            monkeypatch.setenv("LEDGER", outside)
            monkeypatch.setenv("POLYARCH_STACKS", "off")
            Path("polyarch.yaml").write_text(f"outside: ['{outside}']\nask: [GET /rates]\n")
            yield markers
        finally:
            server.shutdown()


def check_break_and_replay(markers, host, **options):
    found = pa.break_(tests="python3 use.py", **options)
    assert markers == OWN_USE
    assert found.verdict("POST /licences", "twice") == "open", found.text()
    assert found.verdict("POST /orders", "partial") == "open", found.text()
    for request in "POST /licences", "POST /orders":
        reason = next(gap.reason for gap in found.calls.gaps if gap.request == request)
        assert f"reaching {host}" in reason
        assert "--resend" in reason
    (race,) = found.findings
    assert (race.kind, race.request, race.afterwards) == ("race", "POST /guests", "")

    repeated = pa.replay(".polyarch/race-guests.json")
    assert repeated.exit_code == 1
    assert f"attempts to reach {host} (for web) were stopped" in " ".join(repeated.remarks)
    assert markers == OWN_USE
    return found
