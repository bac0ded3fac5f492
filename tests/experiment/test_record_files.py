"""Results are written as a whole or not at all."""

from __future__ import annotations

import os
import stat
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.outputs import Output
from polyarch.experiment.settings.paths import check_folder

ANY = Output("a file", lambda file: True)


@pytest.mark.parametrize("name", ["plain/r.json", "plain/deeper/r.json"])
def test_a_file_in_place_of_a_folder_is_named(tmp_path: Path, name: str) -> None:
    (tmp_path / "plain").touch()
    with pytest.raises(NotADirectoryError, match="plain' is not a folder"):
        write_file(tmp_path / name, "text", ANY)


def test_what_was_there_stays_until_the_new_text_is_complete(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "record.json"
    write_file(file, "the old one", ANY)

    def full(descriptor: int) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OSError, match="No space left"):
        write_file(file, "the new one", ANY)
    assert file.read_text() == "the old one"
    assert list(tmp_path.iterdir()) == [file], "nothing half written is left"


def test_a_file_keeps_its_permissions_and_a_link_stays_a_link(tmp_path: Path) -> None:
    file, link = tmp_path / "record.json", tmp_path / "latest"
    file.write_text("")
    file.chmod(0o640)
    link.symlink_to(file)
    write_file(link, "ü", ANY)
    assert link.is_symlink()
    assert file.read_bytes() == "ü".encode()
    assert stat.S_IMODE(file.stat().st_mode) == 0o640


def test_a_new_file_has_the_permissions_that_the_user_wants(tmp_path: Path) -> None:
    before = os.umask(0o027)
    try:
        write_file(tmp_path / "new" / "record.json", b"x", ANY)
    finally:
        os.umask(before)
    assert stat.S_IMODE((tmp_path / "new" / "record.json").stat().st_mode) == 0o640


def test_what_is_no_file_is_written_to_and_not_replaced() -> None:
    write_file("/dev/null", "x", ANY)
    assert Path("/dev/null").is_char_device()


def test_checking_a_folder_leaves_it_to_the_commands_that_share_it(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: check_folder("--folder", "failing/today"), range(400)))
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("name", ["file", "file/below", "new/" + "x" * 300, "a\0b"], ids=range(4))
def test_a_folder_that_cannot_be_made_is_refused(tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    Path("file").touch()
    with pytest.raises(BadUse, match="cannot be written"):
        check_folder("--folder", name)
    assert os.listdir() == ["file"]
