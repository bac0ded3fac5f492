"""An env file gives the same variables however it was saved, or a clear error."""

import pytest

from polyarch.own_systems.description.variables import is_plain, read_variables

TEXT = "# the shop\nNAME=José\n\nWORD='a b'\nPORT=80\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_every_line_is_a_variable(tmp_path, end, encoding):
    (file := tmp_path / ".env").write_bytes(TEXT.replace("\n", end).encode(encoding))
    assert read_variables(file, {}) == {"NAME": "José", "WORD": "a b", "PORT": "80"}
    assert read_variables(file, {}, raw=True)["PORT"] == "80"
    assert is_plain(file) == (end != "\r" and "16" not in encoding), "only then may Compose read it"


def test_only_a_comment_may_have_another_encoding(tmp_path):
    (file := tmp_path / ".env").write_bytes("# café\n".encode("cp1252") + "SIGN=\ufffd\n".encode())
    assert read_variables(file, {}) == {"SIGN": "\ufffd"}
    file.write_bytes(file.read_bytes() + "NAME=José\n".encode("cp1252"))
    with pytest.raises(ValueError, match="the value of NAME is not UTF-8 text"):
        read_variables(file, {})
