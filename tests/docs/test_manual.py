"""Runs the commands of the README and the manual, page by page, in a folder that has the examples.

The README's commands run to their end, and must print what it quotes.  Together, the manual's would take
hours, so each gets POLYARCH_DOCS_SECONDS of processor time (0: unlimited), and is then stopped by Ctrl-C.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import psutil
import pytest

from polyarch.catalogue.components.libtorrent import python_with_libtorrent

ROOT = Path(__file__).parents[2]
STORED = ROOT / "tests/releases/stored"
SECONDS = float(os.environ.get("POLYARCH_DOCS_SECONDS", 4))

COMMAND = re.compile(r"^(?: {4}(?:\$ )?)?(polyarch (?:.*\\\n)*.*)$", re.MULTILINE)
ELSEWHERE = ("claims", "tutorial", "your-own-protocol")
"""Pages whose commands tests/cli compares with the output that they show."""
LEFT_OUT = {
    r"--on cluster|--workers ray": "make cluster-test starts Ray",
    r"--on docker": "make docker-test starts an engine",
    r"--isolation|answer (isolation|live_migration)": "make systems has runc and QEMU",
    r"--switch traefik|uvicorn|pytest|k6 |locust": "it needs a program of the reader's",
    r"\.csv|\.har|openapi|--adapter|my-raft|node\.py": "it needs a file of the reader's",
}
"""Commands that tests/cli/test_readme_commands.py only parses."""
PROGRAMS = {
    "compose.yaml": ("redis-server", "nginx"),
    "gallery --as all": ("pgbouncer",),
    "--broker redis": ("redis-server",),
    "service_or": ("node",),
}
ENDLESS = re.compile(r"--serve|--view")
"""These are stopped after a while in any case."""
NEEDED = re.compile(r"--record|check --workload|export client_server")
"""Later commands read the files of these, so they run to their end."""


def parts():
    """Each page that has commands; the recipes section by section."""
    for page in (
        ROOT / "README.md",
        *sorted(set(ROOT.glob("docs/**/*.md")) - set(ROOT.glob("docs/answers/**/*.md"))),
    ):
        text = page.read_text().partition("\n## Reference\n")[0]
        for part in text.split("\n## ") if page.stem == "recipes" else [text]:
            if page.stem not in ELSEWHERE and COMMAND.search(part):
                title = re.sub(r"\W+", "-", part.partition("\n")[0]) if page.stem == "recipes" else ""
                yield pytest.param(page.stem, part, id=f"{page.stem}-{title}".strip("-"))


@pytest.fixture
def folder(tmp_path):
    """What a reader has: the examples, and files of their own."""
    shutil.copytree(ROOT / "examples", tmp_path, dirs_exist_ok=True)
    shutil.copytree(ROOT / "examples", tmp_path / "examples")
    shutil.copytree(ROOT / "examples/shop", tmp_path, dirs_exist_ok=True)
    shutil.copy(STORED / "history.edn", tmp_path)
    shutil.copy(ROOT / "tests/choosing/traces/otlp.jsonl.gz", tmp_path / "traces.json")
    shutil.copy(tmp_path / "store.py", tmp_path / "mine.py")
    line = '10.0.0.1 - - [01/Jan/2026:00:00:{0:02} +0000] "GET /products/{0} HTTP/1.1" 200 21\n'
    (tmp_path / "access.log").write_text("".join(line.format(1 + n % 20) for n in range(200)))
    program = tmp_path / "broadcast"
    program.write_text(f"#!{sys.executable} -S\n{(tmp_path / 'broadcast.py').read_text()}")
    program.chmod(0o755)
    return tmp_path


def perform(command, folder, seconds):
    """The exit code, the output, and whether it had to be stopped."""
    environment = os.environ | {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}:/usr/sbin",
        "XDG_CACHE_HOME": str(folder / ".cache"),
        "DOCKER_HOST": f"unix://{folder}/no-engine",
        "BROWSER": "true",
    }
    with (folder / ".output").open("w+") as output:
        process = subprocess.Popen(
            ["bash", "-c", f"exec {command}"],
            cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
        )  # fmt: skip
        # A live run mostly waits, so real time counts too.
        deadline, stopped = time.monotonic() + seconds * (4 if ENDLESS.search(command) else 20), False
        try:
            while seconds and not stopped and process.poll() is None:
                stopped = processor_time(process.pid) > seconds or time.monotonic() > deadline
                time.sleep(0.5)
            if stopped:
                process.send_signal(signal.SIGINT)
            code = process.wait(120 if stopped else None)
        finally:
            process.kill()
        output.seek(0)
        return code, output.read(), stopped and code in (130, -signal.SIGINT)


def processor_time(pid):
    used = 0.0
    with contextlib.suppress(psutil.Error):
        process = psutil.Process(pid)
        for one in process, *process.children(recursive=True):
            used += sum(one.cpu_times()[:4])
    return used


def unsaid(quotes, output):
    said = " ".join(output.split())
    return [f"{output}\ndoes not say: {quote}" for quote in quotes if " ".join(quote.split()) not in said]


@pytest.mark.docs
@pytest.mark.parametrize(("page", "text"), list(parts()))
def test_the_commands_of_a_page_run(page, text, folder):
    failures, missing, unfinished = [], set(), False
    commands, outputs = list(COMMAND.finditer(text)), []
    for found, following in zip(commands, [*(one.start() for one in commands[1:]), None]):
        command = re.sub(r"\s+# .*", "", found[1])
        if reason := next((why for pattern, why in LEFT_OUT.items() if re.search(pattern, command)), ""):
            print(f"left out    {command} ({reason})")
            continue
        read = re.search(r"--(?:profile|baseline|from) (\S+)", command)
        if read and unfinished and not (folder / read[1]).exists():
            print(f"left out    {command} (the command that writes its input was stopped)")
            continue
        needs = [name for word, names in PROGRAMS.items() if word in command for name in names]
        if absent := [
            name for name in needs if not shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin")
        ]:
            missing.update(absent)
            continue
        if "libtorrent" in command and not python_with_libtorrent():
            missing.add("libtorrent")
            continue
        if new := re.fullmatch(r"polyarch new example (\w+)", command):
            shutil.rmtree(folder / new[1], ignore_errors=True)
            (folder / f"{new[1]}.py").unlink(missing_ok=True)
            (folder / f"{new[1]}.yaml").unlink(missing_ok=True)
        if saved := sorted(folder.glob("failing/*.json"), key=os.path.getmtime):
            command = re.sub(r"failing/\S+", str(saved[-1]), command)
        elif "failing/" in command:
            command = re.sub(r"failing/\S+", str(STORED / "schedule-raft.json"), command)
        command += " --busy" * command.startswith("polyarch calibrate")
        whole = page == "README" or NEEDED.search(command)
        seconds = (SECONDS or 4) if ENDLESS.search(command) else 0 if whole else SECONDS
        code, output, stopped = perform(command, folder, seconds)
        unfinished |= stopped
        print(f"{'stopped' if stopped else f'exit {code}':<11} {command}")
        # 1 and 3 are answers: many commands show a broken promise.  -2: Ctrl-C came before main began.
        if code not in (0, 1, 3, *(130, -2) * stopped) or ("Traceback" in output and code != -2):
            failures.append(f"{command}\nexit {code}\n{output[-2000:]}")
        if page == "README":
            outputs.append(output)
            section = text[found.end() : following].partition("\n## ")[0]
            failures += unsaid(re.findall(r"^> (.*)", section, re.MULTILINE), output)
    if page == "README" and not missing:
        failures += unsaid(re.findall(r"```text\n(.*?)```", text, re.DOTALL), "".join(outputs))
    assert not failures, "\n\n".join(failures)
    if missing:
        pytest.skip(f"the other commands ran; some need {', '.join(sorted(missing))}")
