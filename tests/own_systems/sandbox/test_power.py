"""A power cut drops what was not synced, and nothing else."""

import json
import os
import signal
import sys

import pytest
from labs import Here, ask

from polyarch.own_systems.description.model import Service, Volume
from polyarch.own_systems.sandbox.power import extents

pytestmark = pytest.mark.local

PROGRAM = """
import ctypes, json, mmap, os, socket
libc = ctypes.CDLL(None)

def write(name, text, flags=os.O_APPEND):
    os.write(file := os.open(name, os.O_RDWR | os.O_CREAT | flags, 0o644), text)
    return file

def everything():
    write("syncfs", b"kept"), libc.syncfs(os.open("/proc", os.O_RDONLY))
    os.fsync(write("fsync", b"kept")), write("fsync", b"lost")
    os.fdatasync(write("overwritten", b"kept")), write("overwritten", b"XXXX", 0)
    os.fsync(write("a", b"kept")), os.rename("a", "renamed")
    os.close(write("b", b"kept", os.O_SYNC)), os.rename("b", "o_sync")
    os.close(write("o_dsync", b"kept", os.O_DSYNC))
    os.write(early, b"kept"), os.close(early)
    vector = (ctypes.c_char_p * 2)(b"kept", 4)  # some builds of Python lack os.RWF_DSYNC, which is 2
    libc.pwritev2(write("rwf_dsync", b""), vector, 1, ctypes.c_long(0), 2)
    mapped = mmap.mmap(write("msync", b"...."), 4)
    mapped[:] = b"kept"; mapped.flush(); mapped[:] = b"XXXX"
    os.fsync(write("large", b"." * 3_000_000)), os.fsync(write("large", b"kept"))
    write("original", b"lost"), os.rename("old", "moved")
    os.fsync(file := write("new", b"deleted")), os.close(file), os.unlink("new"), write("new", b"lost")
    os.symlink(os.environ["OUTSIDE"], "link")

def append(): write(os.environ["NAME"], b"mine")
def ring(): libc.syscall(425, 1, ctypes.create_string_buffer(120)), append()
def read(): return {n: open(n).read().lstrip(".") for n in os.listdir() if not os.path.islink(n)}

early = write("early", b"", os.O_DSYNC)
server = socket.create_server(("127.0.0.1", 0))
while True:
    with server.accept()[0] as client:
        answer = globals()[client.recv(999).split()[1][1:].decode()]()
        client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + json.dumps(answer).encode())
"""


class System:
    def __init__(self, here, folder, names, mode=()):
        (project := folder / "the project").mkdir()
        for file in project / "original", project / "old", folder / "outside":
            file.write_text("kept")
        services = [
            Service(
                name=name, command=(sys.executable, "-S", "-c", PROGRAM), folder="/data",
                environment={"NAME": name, "OUTSIDE": str(folder / "outside")},
                volumes=(Volume(source=str(project), target="/data"),),
            )
            for name in names
        ]  # fmt: skip
        self.run, self.lab = here.run, here.open("lab", *services, mode=mode, root=project)
        for name in names:
            self.run(self.lab.start(f"{name}-0"))
        self.run(self.lab.watch_disks(["a-0"]))

    def ask(self, what, name="a"):
        return json.loads(self.run(ask(self.run(self.lab.door(name)), f"/{what}")))

    def cut(self):
        self.run(self.lab.kill("a-0", signal.SIGSTOP))
        cut = self.run(self.lab.drop_unsynced("a-0"))
        self.run(self.lab.kill("a-0"))
        self.run(self.lab.start("a-0"))
        return cut


@pytest.fixture
def here():
    yield (here := Here())
    here.close()


@pytest.mark.parametrize("mode", [(), ("ports",)])
def test_every_way_to_sync_keeps_its_data(here, tmp_path, mode):
    system = System(here, tmp_path, "a", mode)
    system.ask("everything")
    (tmp_path / "outside").write_text("not synced")
    cut, files = system.cut(), system.ask("read")
    assert (cut.dropped, cut.untested, files.pop("new"), len(files)) == (20, "", "", 12)
    assert files == dict.fromkeys(files, "kept")
    assert (tmp_path / "outside").read_text() == "not synced"
    assert {f.name: f.read_text() for f in (tmp_path / "the project").iterdir()} == dict.fromkeys(
        ["original", "old"], "kept"
    )


def test_files_of_other_services_and_unseen_syncs_are_left_alone(here, tmp_path):
    system = System(here, tmp_path, "ab")
    system.ask("append"), system.ask("append", "b")
    cut, files = system.cut(), system.ask("read")
    assert (cut.dropped, cut.untested, files["a"], files["b"]) == (4, "", "", "mine")
    system.ask("ring")
    assert "io_uring" in system.cut().untested
    assert system.ask("read")["a"] == "mine"


def test_extents_keep_what_was_there_or_synced(tmp_path):
    if not extents.is_suitable(folder := str(tmp_path)):
        pytest.skip("this file system does not delay allocation")
    for name, data in {"log": b"old", "synced": b"old", "reserved": b"old" + bytes(99_997)}.items():
        (tmp_path / name).write_bytes(data)
    sizes = extents.watch([folder])
    for name in "synced", "log", "reserved":
        with (tmp_path / name).open("r+b", 0) as file:
            os.pwrite(file.fileno(), b"new", 3)
            if name == "synced":
                os.fsync(file)
    dropped = extents.drop([folder], sizes)
    left = {file.name: file.read_bytes() for file in tmp_path.iterdir()}
    assert left.pop("synced") == b"oldnew"
    if dropped < 6 and b"new" in b"".join(left.values()):
        pytest.skip("another program has synced the disk")
    assert (dropped, left) == (6, {"log": b"old", "reserved": b"old" + bytes(99_997)})
