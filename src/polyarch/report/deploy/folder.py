"""Writes the files of an export into its folder."""

from collections.abc import Iterable, Mapping
from pathlib import Path

from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.experiment.settings.paths import check_file


def check_export(folder: Path, names: Iterable[str]) -> None:
    """``BadUse`` if one of these files exists, and is not from an earlier export."""
    for name in names:
        if (folder / name).exists():
            check_file("--output", folder / name, _format(name))


def write_export(folder: Path, files: Mapping[str, str | bytes], private: str = "") -> None:
    """Write the files, unless one would replace a file of the user's.  Those outside the image are texts in
    which ``#`` begins a comment.  ``private``: the name of the file with secrets."""
    check_export(folder, files)
    # An earlier release's secrets are recognised by the manifests beside them, so they are replaced first.
    for name, content in sorted(files.items(), key=lambda file: file[0] != private):
        if isinstance(content, str) and _format(name) is outputs.EXPORT:
            content = outputs.EXPORT_MARK + content.removeprefix(outputs.EXPORT_MARK)
        write_file(folder / name, content, _format(name), private=name == private)


def _format(name: str) -> outputs.Output:
    return outputs.EXPORTED_IMAGE if name.startswith("image/") else outputs.EXPORT
