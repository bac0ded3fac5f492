"""A user shows a site to ``polyarch init`` once; and a site is not blamed for what its users lack."""

import contextlib
import re
import shutil
import subprocess
import sys
import urllib.request
from pathlib import Path
from urllib.parse import urlencode

import pytest
import urllib3
import yaml

from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.runner.control import ControlRun
from polyarch.diagnosis.outages.subject import Subject
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError

pytestmark = [pytest.mark.local, pytest.mark.slow, pytest.mark.usefixtures("namespaces")]
MIGRATION = "setup:\n- {service: web, command: touch tables}  # the migration\n"
NOTE = """
visits:
- {ask: GET /form, capture: {proof: 'field:proof'}}
- ask: POST /notes proof={proof}&text={unique}
  capture: {id: 'location:notes/(.+)'}
  read_back: GET /notes/{id}
"""


def project(folder, settings):
    shutil.copy(Path(__file__).with_name("small_shop.py"), folder)
    web = {
        "image": "python:3", "working_dir": "/app", "volumes": [".:/app"],
        "command": [sys.executable, "small_shop.py"], "ports": ["8123:7000"],
    }  # fmt: skip
    (folder / "compose.yaml").write_text(yaml.safe_dump({"services": {"web": web}}))
    (folder / "polyarch.yaml").write_text(settings)
    return str(folder / "compose.yaml")


def started(file):
    return contextlib.closing(
        Trial(Question(architecture=OwnSystem(file=file), job=Requests(file=file), runtime="local"))
    )


def use(address):
    browser = urllib.request.build_opener(
        urllib.request.HTTPCookieProcessor(), urllib.request.ProxyHandler({})
    )

    def go(path, **form):
        with browser.open(address + path, urlencode(form).encode() or None) as answer:
            return answer.read().decode()

    go("/login", name="staff", password='it\'s $ecret & "odd"')
    page = go("/join", name="ada", password="my-own-2031")
    assert f'href="{address}/form"' in page, "no link leads to the published port"
    page = go("/form")  # its token works only once, so each visit must open the form
    go("/notes", proof=re.search(r'value="(\w+)', page)[1], text="Buy more tea")
    go("/basket", item="tea")
    go("/orders", pay="1")
    for name in "wall", "feed":
        go(f"/{name}", text=f"On the {name}")
        for path in f"/{name}", "/site.css", "/unread", "/unread":
            go(path)
    body, kind = urllib3.encode_multipart_formdata({"photo": ("cat.png", b"\x89\xff\r\n\x00")})
    browser.open(urllib.request.Request(f"{address}/photos", body, {"content-type": kind})).close()


def test_what_is_shown_once_becomes_settings_that_work(tmp_path):
    file, draft = project(tmp_path, MIGRATION), tmp_path / "new.yaml"
    words = [sys.executable, "-m", "polyarch", "init", file, "--browse", "--on", "local", "-o", draft]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as init:
        use(init.stdout.readline().split()[-1])
        said = init.communicate("\n")[0]
    assert (init.returncode, "FAILED" in said) == (0, False), said
    text = draft.read_text()
    assert text.startswith(MIGRATION)
    assert not re.search("my-own|odd|css", text + said.replace(str(tmp_path), "")), text
    assert [part.count("/unread") for part in text.split("\nvisits:")] == [2, 1]
    assert (tmp_path / ".polyarch/secrets.env").stat().st_mode & 0o077 == 0
    assert not (tmp_path / "tables").exists()

    draft.replace(tmp_path / "polyarch.yaml")
    with started(file) as trial:
        users, job = Scripted(trial), trial.question.job
        assert [step.request.target for step in job.setup.steps] == ["/login", "/join"]
        writes = [one for one in job.scripts if one.steps[-1].request.method == "POST"]
        backs = [one.steps[-1].read_back for one in writes]
        assert [" ".join(s.request.target for s in one.steps) for one in writes] == [
            "/form /notes", "/basket", "/basket /orders", "/wall", "/feed", "/photos",
        ]  # fmt: skip
        assert [one and one.target for one in backs] == [
            "/{own}",
            None,
            "/orders/{own}",
            "/wall",
            None,
            None,
        ]
        for script in writes:
            assert trial.perform(lambda x, script=script: users.visit(x, script))[-1].value["status"] < 300
        assert [*trial.perform(lambda x: x.client.read_back(True)).values()] == [1, 1, 1]


def test_a_failing_setup_command_is_quoted(tmp_path):
    file = project(tmp_path, "setup: [{service: web, command: 'echo Error: no database; exit 3'}]")
    with pytest.raises(SessionError, match=r"ended with status 3 \(Error: no database\)"):
        started(file)


def test_when_no_write_works_the_log_is_quoted_with_both_remedies(tmp_path):
    with started(project(tmp_path, "ask: [POST /wall text=a]")) as trial:
        (control := ControlRun(trial, Scripted(trial))).run()
    assert re.search("no write works.*no such table.*--browse.*setup:", control.remarks[-1])


def test_a_refused_sign_up_leaves_users_logged_in(tmp_path):
    with started(project(tmp_path, f"{MIGRATION}- POST /join name=ada&password=x{NOTE}")) as trial:
        users = Scripted(trial)
        trial.perform(Subject(trial).set_up_again)
        for _ in range(5):  # the later ones take the client for measurements
            assert trial.perform(lambda x: users.visit(x, users.scripts[0]))[-1].value["status"] == 200


def test_a_forgotten_session_is_neither_a_loss_nor_stuck(tmp_path):
    setup = f"{MIGRATION}- POST /join name=ada&password=x\n- POST /login name=ada&password=x"
    with started(project(tmp_path, setup + NOTE)) as trial:
        users = Scripted(trial)

        async def found_after(x, path):
            await x.client.ask("POST", path, {}, "")
            return {*(await x.client.read_back(True)).values()}

        trial.perform(lambda x: users.visit(x, users.scripts[0]))
        assert trial.perform(lambda x: found_after(x, "/forget")) == {1}
        assert trial.perform(lambda x: users.control(x, trial.question.job.kinds))
        assert trial.perform(lambda x: found_after(x, "/wipe")) == {0}
