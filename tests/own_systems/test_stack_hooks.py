"""The hooks name the line at which a program waits, and leave the program as it is."""

import asyncio
import base64
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
import zlib

import pytest

from polyarch.diagnosis.findings.lines import Sources, has_shifted, telling
from polyarch.diagnosis.findings.record import Location
from polyarch.diagnosis.oracle.aims import Call
from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.instruments.stacks.asking import ASK, Frame, Stack, ask_in, stacks_in
from polyarch.own_systems.instruments.stacks.hooks import FOLDER, has_hooks, hook_files, hook_variables

WEB = Service(name="web", command=("web",), folder="/")
PROGRAMS = {
    "threads.py": """import signal, socket, sys, threading
def work():
    line = socket.create_connection(("127.0.0.1", sys.argv[1]))
    line.recv(1)
    line.send(b"?"), line.recv(1)  # the call
threading.Thread(target=work, daemon=True).start()
signal.pause()
""",
    "tasks.py": """import asyncio, contextlib, sys
@contextlib.asynccontextmanager
async def transaction(reader, writer):
    yield
    writer.write(b"?"), await reader.read(1)  # the call
async def work(*line):
    async with transaction(*line):
        pass
async def main():
    line = await asyncio.open_connection("127.0.0.1", sys.argv[1])
    await line[0].read(1)
    await asyncio.gather(work(*line))
asyncio.run(main())
""",
    "greenlets.py": """import greenlet, socket, sys
line = socket.create_connection(("127.0.0.1", sys.argv[1]))
def work():
    line.send(b"?"), greenlet.getcurrent().parent.switch()  # the call
other = greenlet.greenlet(work)
while line.recv(1):
    other.switch()
""",
    "threads.rb": """require "socket"
Thread.new do
  line = TCPSocket.new("127.0.0.1", ARGV[0])
  line.read(1)
  line.write("?") && line.read(1) # the call
end
sleep
""",
    "pooled.js": """const line = require("net").connect(process.argv[2], "127.0.0.1");
line.on("data", async () => {
  await null;
  setImmediate(line.write.bind(line, "?")); // the call
});
""",
}


def hooked(folder, **own):
    """The environment of a program whose hooks are in a folder, and not at the root."""
    description = Description(name="", file="", root="", services=(), stack_hooks=True)
    for path, content in hook_files(description).items():
        (folder / path[1:]).write_bytes(content)
    added = hook_variables("web-0", own, ())
    moved = {name: value.replace("/.polyarch", f"{folder}/.polyarch") for name, value in added.items()}
    return os.environ | moved | {FOLDER: str(folder)}


def asked(environment):
    until = time.monotonic() + 20
    while time.monotonic() < until:
        time.sleep(0.1)
        output = subprocess.run(ASK, shell=True, env=environment, capture_output=True).stdout
        if (stacks := stacks_in(output)) is not None:
            return stacks
    pytest.fail("the hook does not answer")


@pytest.mark.parametrize("name", PROGRAMS)
def test_the_line_of_a_held_call_is_named(name, tmp_path):
    (tmp_path / name).write_text(PROGRAMS[name])
    lines = lines_of_the_call(name, tmp_path)
    assert lines[0].file == name
    assert lines[0].source.endswith("the call")


@pytest.mark.parametrize("how", ["beside", "without sources", "loader"])
def test_a_line_of_typescript_is_found_through_its_source_map(how, tmp_path):
    (tmp_path / "src").mkdir()
    (tmp_path / "src/shop.ts").write_text(f"interface Order {{\n  id: number;\n}}\n{PROGRAMS['pooled.js']}")
    source = {"beside": "src/shop.ts", "without sources": "/build/src/shop.ts", "loader": "shop.ts"}[how]
    text = json.dumps(
        {"version": 3, "sources": [source], "names": [], "mappings": "AAGA;AACA;AACA;AACA;AACA"}
    )
    (tmp_path / "shop.js.map").write_text(text)
    script = PROGRAMS["pooled.js"] + "//# sourceMappingURL="
    if how == "loader":  # as ts-node does it
        script += f"data:application/json;charset=utf-8;base64,{base64.b64encode(text.encode()).decode()}"
        hook = f"(module, file) => module._compile({json.dumps(script)}, file)"
        (tmp_path / "shop.js").write_text(f"require.extensions['.ts'] = {hook}; require('./src/shop.ts')")
    else:
        (tmp_path / "shop.js").write_text(f"{script}shop.js.map")
    first = lines_of_the_call("shop.js", tmp_path)[0]
    assert (first.file, first.line, first.source[-8:]) == ("src/shop.ts", 7, "the call")


def lines_of_the_call(name, tmp_path):
    program = shutil.which({".js": "node", ".rb": "ruby", ".py": sys.executable}[name[-3:]])
    if not program:
        pytest.skip(f"the interpreter for {name} is not installed")
    environment = hooked(tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(20)
        process = subprocess.Popen([program, tmp_path / name, str(server.getsockname()[1])], env=environment)
        try:
            with server.accept()[0] as line:
                time.sleep(0.2)
                assert not [*tmp_path.glob("*.ready")]
                process.send_signal(signal.SIGURG)
                idle = asked(environment)
                line.send(b"!")
                assert line.recv(1) == b"?"
                lines = Sources(str(tmp_path)).waiting(WEB, asked(environment), idle)
                for _ in range(2):  # it is ready again at once
                    held = stacks_in(asyncio.run(ask_in(tmp_path)))
                    assert Sources(str(tmp_path)).waiting(WEB, held, idle) == lines
        finally:
            process.kill()
            process.wait()
    return lines


@pytest.mark.parametrize("own", ["sitecustomize.py", "other.py"])
def test_a_program_keeps_its_path_and_its_sitecustomize(own, tmp_path):
    (tmp_path / own).write_text("print('mine')")
    command, path = [sys.executable, "-c", "import sys; print(sys.path)"], {"PYTHONPATH": str(tmp_path)}
    plain = subprocess.run(command, env=os.environ | path, capture_output=True)
    ours = subprocess.run(command, env=hooked(tmp_path, **path), capture_output=True)
    assert (ours.stdout, ours.stderr) == (plain.stdout, plain.stderr)


def test_hooks_stay_out_where_they_could_do_harm():
    assert not has_hooks(Description(name="", file="", root="", services=()), WEB)
    assert hook_variables("", {"NODE_OPTIONS": "-r mine"}, ())["NODE_OPTIONS"].endswith(" -r mine")
    assert "NODE_OPTIONS" not in hook_variables("", {}, ["node", "--permission", "app.js"])
    assert "PYTHONPATH" not in hook_variables("", {}, ["sh", "-c", "PYTHONPATH=${PYTHONPATH:-src} web"])


def test_a_service_can_refuse_the_hooks():
    description = Description(name="", file="", root="", services=(), stack_hooks=True)
    assert has_hooks(description, WEB)
    assert not has_hooks(
        description, Service(name="web", command=(), folder="/", environment={FOLDER: "off"})
    )


@pytest.mark.parametrize(
    ("line", "is_set"),
    [
        (': "${PYTHONPATH:=src}"', False),
        ('[ -z "$PYTHONPATH" ] && export PYTHONPATH=src', False),
        ("export PYTHONPATH=src:${PYTHONPATH:-}", True),
    ],
)
def test_the_default_of_a_start_script_still_applies(tmp_path, line, is_set):
    (tmp_path / "start").write_text(f"#!/bin/sh\n{line}\n")
    assert ("PYTHONPATH" in hook_variables("", {}, (), str(tmp_path))) == is_set
    assert "PYTHONPATH" in hook_variables("", {"PYTHONPATH": "mine"}, (), str(tmp_path))


def test_a_line_is_masked_and_never_guessed(tmp_path):
    text = b"connect('postgres://ada:Hunter2-secret@db/shop')\nother()\n"
    (tmp_path / "app.py").write_bytes(text)
    first, second = (Stack((Frame("/srv/app.py", line, "", zlib.crc32(text)),)) for line in (1, 2))
    sources = Sources(str(tmp_path))
    (found,) = sources.waiting(WEB, [first, second], [second])
    assert str(found) == "app.py:1"
    assert "Hunter2" not in found.source
    assert not sources.waiting(WEB, [first, second], [])
    assert not sources.waiting(WEB, [Stack((Frame("/srv/app.py", 1, "", 0),))], [])


def test_helpers_and_the_server_are_left_out():
    helper, server, book, join = (Location("app.py", line) for line in range(1, 5))
    read, write = Call("POST /a", "web", "db", "SELECT"), Call("POST /b", "web", "db", "INSERT")
    assert telling(read, {read: (helper, book, server), write: (helper, join, server)}) == (book,)


def test_a_decorator_is_left_out():
    sources = "db.run()", "return func(self, *args, **kwargs)", "super().save(*args, **kwargs)"
    lines = tuple(Location("app.py", 1, "", one) for one in sources)
    call = Call("POST /a", "web", "db", "SELECT")
    assert telling(call, {call: lines}) == (lines[0], lines[2])


@pytest.mark.parametrize(
    ("usual", "made", "is_shifted"),
    [
        ("SELECT UPDATE", "SELECT UPDATE", False),
        ("SELECT UPDATE", "UPDATE", False),
        ("SELECT", "SELECT UPDATE", True),
        ("SELECT UPDATE", "SELECT UPDATE INSERT UPDATE", False),
        ("SELECT UPDATE", "UPDATE SELECT UPDATE", True),
        ("UPDATE SELECT UPDATE", "SELECT UPDATE", True),
    ],
)
def test_a_statement_that_depends_on_the_clock_is_not_taken_for_another(usual, made, is_shifted):
    def calls(text):
        names = text.split()
        return [Call("POST /", "web", "db", one, names[: at + 1].count(one)) for at, one in enumerate(names)]

    assert has_shifted(calls("UPDATE")[0], calls(usual), calls(made)) == is_shifted
