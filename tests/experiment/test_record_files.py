"""Results are written as a whole or not at all."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import pytest

from polyarch.experiment.results.files import write_file


def test_what_was_there_stays_until_the_new_text_is_complete(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "record.json"
    write_file(file, "the old one")

    def full(descriptor: int) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OSError, match="No space left"):
        write_file(file, "the new one")
    assert file.read_text() == "the old one"
    assert list(tmp_path.iterdir()) == [file], "nothing half written is left"


def test_a_file_keeps_its_permissions_and_a_link_stays_a_link(tmp_path: Path) -> None:
    file, link = tmp_path / "record.json", tmp_path / "latest"
    file.write_text("")
    file.chmod(0o640)
    link.symlink_to(file)
    write_file(link, "ü")
    assert link.is_symlink()
    assert file.read_bytes() == "ü".encode()
    assert stat.S_IMODE(file.stat().st_mode) == 0o640


def test_a_new_file_has_the_permissions_that_the_user_wants(tmp_path: Path) -> None:
    before = os.umask(0o027)
    try:
        write_file(tmp_path / "new" / "record.json", b"x")
    finally:
        os.umask(before)
    assert stat.S_IMODE((tmp_path / "new" / "record.json").stat().st_mode) == 0o640


def test_what_is_no_file_is_written_to_and_not_replaced() -> None:
    write_file("/dev/null", "x")
    assert Path("/dev/null").is_char_device()
