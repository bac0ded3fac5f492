"""Upgrades each pair of ``releases.py`` with none of Polyarch's code, and checks the truth that it records:

.venv/bin/python tests/real/reproduce_releases.py [PAIR ...]
"""

import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
from itertools import chain, cycle, repeat
from pathlib import Path

import yaml
from checkouts import HERE
from clients import eventually, unique
from journeys import JOURNEYS, Site, StepError
from reproduce import PRIVATE
from servers import POSTGRESQL, run, start_database

from releases import BOTH, MIGRATION, OLD_CODE, PAIRS, ROLLBACK, lay_out, replace, verdict

LOG = Path("web.log")
QUICK_HASHER = "django.contrib.auth.hashers.MD5PasswordHasher"
ERROR = re.compile(r"^[\w.]+(?:Error|Violation|Exception): .*|Worker .* exited with code.*", re.MULTILINE)


class Version:
    """The service ``web`` of a project, on a port of its own."""

    def __init__(self, side, port):
        self.folder, self.port, self.address = Path(side).resolve(), port, f"http://localhost:{port}"
        text = (self.folder / "compose.yaml").read_text().replace("/srv/app", str(self.folder))
        web = yaml.safe_load(text)["services"]["web"]
        self.command = web["command"].replace("8000", str(port))
        path = f"{self.folder}/.venv/bin:{os.environ['PATH']}"
        own = {"PATH": path, "HOME": str(self.folder), "PYTHONPYCACHEPREFIX": ""}
        self.variables = os.environ | web.get("environment", {}) | own
        file = self.folder / "polyarch.yaml"
        self.setup = yaml.safe_load(file.read_text())["setup"] if file.exists() else []
        for file in self.folder.glob("*.ini"):
            replace(file, "8888", str(port))
        for file in self.folder.glob("*.cfg"):
            replace(file, "/data", str(Path("data").resolve()))
        for file in self.folder.glob("settings.py"):  # or hashing takes minutes, over some fifty journeys
            replace(file, "SECRET_KEY", f"PASSWORD_HASHERS = [{QUICK_HASHER!r}]\nSECRET_KEY")

    def spawn(self, command):
        with LOG.open("a") as log:
            return subprocess.Popen(
                command, shell=isinstance(command, str), cwd=self.folder, env=self.variables,
                stdout=log, stderr=log, start_new_session=True,
            )  # fmt: skip

    def set_up(self, *, seeds):
        for step in self.setup:
            if (seeds or step.get("migrates")) and self.spawn(step["command"]).wait():
                raise StepError(f"{step['command']} fails")

    def answers(self, logged):
        # Gunicorn starts a worker that exits again and again, so only its log tells.
        if self.process.poll() is not None or ERROR.search(LOG.read_text()[logged:]):
            raise StepError("it does not start")
        with socket.create_connection(("127.0.0.1", self.port), timeout=1) as connection:
            connection.sendall(b"GET / HTTP/1.0\r\nHost: localhost\r\n\r\n")
            return connection.recv(1)

    def start(self):
        logged = len(LOG.read_text())
        self.process = self.spawn(self.command)
        eventually(lambda: self.answers(logged))

    def stop(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def prepare(application):
    """An empty database."""
    os.environ["PATH"] = f"{POSTGRESQL}:{os.environ['PATH']}:/usr/sbin"
    Path("hosts").write_text("127.0.0.1 localhost db\n")
    run("ip link set lo up && mount --bind hosts /etc/hosts && mkdir data")
    LOG.touch()
    if db := yaml.safe_load(Path("old/compose.yaml").read_text())["services"].get("db"):
        start_database(application, db["image"])


def failure_of(attempt):
    """The step that failed, and the first error that the application logged meanwhile."""
    logged = len(LOG.read_text())
    try:
        attempt()
    except StepError as failure:
        errors = ERROR.findall(LOG.read_text()[logged:])
        return ": ".join([re.sub(r"herons\d+", "*", str(failure)), *errors[:1]])
    return None


def alone(name):
    """The control: the new version, on a database of its own."""
    prepare(application := PAIRS[name].application)
    new = Version("new", 8002)
    new.set_up(seeds=True)
    new.start()
    JOURNEYS[application](Site(repeat(new.address)), unique())()


def upgrade(name):
    pair = PAIRS[name]
    prepare(pair.application)
    old, new, site = Version("old", 8001), Version("new", 8002), Site(None)

    def journey(addresses):
        site.addresses = addresses
        come_back = JOURNEYS[pair.application](site, unique())
        come_back()
        return come_back

    def migrate():
        new.set_up(seeds=False)
        new.start()
        site.addresses = repeat(new.address)
        users["old"]()

    def keep_running():
        site.addresses = repeat(old.address)
        users["old"]()
        journey(repeat(old.address))

    def roll_back():
        user = journey(repeat(new.address))
        new.stop()
        old.stop()
        old.start()
        site.addresses = repeat(old.address)
        user()
        keep_running()

    old.set_up(seeds=True)
    old.start()
    users = {"old": journey(repeat(old.address))}  # also the control of the old version
    # Requests alternate.  Then the user moves from one version to the other, once after each request.
    orders = (old.address, new.address), (new.address, old.address)
    routes = [cycle(order) for order in orders]
    routes += [chain([a] * count, repeat(b)) for a, b in orders for count in range(1, site.requests)]
    attempts = {
        MIGRATION: [migrate],
        OLD_CODE: [keep_running],
        BOTH: [lambda route=route: journey(route) for route in routes],
        ROLLBACK: [roll_back],
    }
    works = {}
    for stage, own in attempts.items():
        failures = [failure for failure in map(failure_of, own) if failure]
        works[stage] = "no" if failures else "yes"
        print(f"  {stage}: {len(own) - len(failures)} of {len(own)} work", flush=True)
        for failure in dict.fromkeys(failures):
            print(f"    {failure}", flush=True)
        if works[MIGRATION] == "no":
            break
    print(f"  => {verdict(works)}", flush=True)
    assert (verdict(works), works.get(ROLLBACK) == "yes") == (pair.truth, pair.rolls_back), pair


def succeeds(function, name):
    with tempfile.TemporaryDirectory() as folder:
        lay_out(PAIRS[name], folder)
        program = f"import reproduce_releases; reproduce_releases.{function.__name__}({name!r})"
        command = [*PRIVATE, "env", f"PYTHONPATH={HERE}", sys.executable, "-c", program]
        status = subprocess.run(command, cwd=folder).returncode
        if status and (folder / LOG).exists():
            print((folder / LOG).read_text()[-2000:], file=sys.stderr)
        return not status


def main(names):
    failed = []
    for name in names or PAIRS:
        print(f"{PAIRS[name].releases['old']} to {PAIRS[name].new}", flush=True)
        if not (succeeds(alone, name) and succeeds(upgrade, name)):
            failed.append(name)
    return f"These fall short: {', '.join(failed)}" if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
