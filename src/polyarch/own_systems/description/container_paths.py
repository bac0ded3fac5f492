"""Maps files of a container to files of this machine."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from polyarch.core.limits import Limit

CONFIGURATION = Limit("a server's configuration file", 5)

MACHINE = frozenset({
    "/", "/bin", "/etc", "/home", "/lib", "/lib64", "/opt", "/root", "/run", "/sbin", "/srv", "/tmp",
    "/usr", "/usr/bin", "/usr/lib", "/usr/local", "/usr/local/bin", "/usr/local/lib", "/usr/sbin",
    "/usr/share", "/usr/src", "/var", "/var/lib", "/var/log", "/var/www",
})  # fmt: skip
"""Folders of this machine that a service uses; what an image adds to them appears in them."""
IMAGE_FOLDERS = MACHINE | {
    "/docker-entrypoint-initdb.d", "/docker-entrypoint.d", "/etc/caddy", "/etc/mysql", "/etc/mysql/conf.d",
    "/etc/nginx", "/etc/nginx/conf.d", "/usr/local/etc", "/usr/share/nginx/html",
}  # fmt: skip
"""Folders that well-known images have: a file that is copied to one lands in it."""


class Files:
    """The files that a Dockerfile copies into an image, and those that a Compose file mounts over them."""

    def __init__(self) -> None:
        self.sources: dict[str, Path] = {}
        """Sources by absolute path in the container."""
        self.texts: dict[str, str] = {}
        """The files that have no source, because their text stands in the Compose file or the Dockerfile."""

    def read(self, path: str) -> str | None:
        """The text of a file in the container; None if there is none."""
        if path in self.texts:
            return self.texts[path]
        found = self.find(path)
        return (
            CONFIGURATION.text(found, "replace").replace("\r\n", "\n")
            if found is not None and found.is_file()
            else None
        )

    def texts_below(self, folder: str) -> dict[str, str]:
        """The files without a source in a folder, by their relative paths."""
        return {
            os.path.relpath(p, folder): text for p, text in self.texts.items() if p.startswith(f"{folder}/")
        }

    def add(self, target: str, source: Path) -> None:
        """Place ``source`` at ``target``, and hide what was there before."""
        target = os.path.normpath(target)
        for hidden in [path for path in self.sources if path == target or path.startswith(f"{target}/")]:
            del self.sources[hidden]
        self.sources[target] = source
        self.texts.pop(target, None)

    def merge(self, target: str, source: Path, *, overwrite: bool) -> None:
        """Place the folder ``source`` at ``target``, beside what has been copied there from elsewhere."""
        kept = {}
        for path, earlier in self.sources.items():
            own = source / os.path.relpath(path, target)
            if path.startswith(f"{target}/") and own != earlier and not (overwrite and own.exists()):
                kept[path] = earlier
        self.add(target, source)
        self.sources |= kept

    def find(self, path: str) -> Path | None:
        """The file or folder of this machine at ``path`` in the container; None if there is none."""
        path = os.path.normpath(path)
        for target in self._around(path):
            source = self.sources[target] / os.path.relpath(path, target)
            if os.path.exists(source):
                return Path(os.path.normpath(source))
        parent = self._parent(path)
        return parent if parent is not None and parent.exists() else None

    def where(self, path: str) -> Path | None:
        """Where the file at ``path`` would be on this machine, if it existed."""
        path = os.path.normpath(path)
        for target in self._around(path):
            if target != "/":
                return Path(os.path.normpath(self.sources[target] / os.path.relpath(path, target)))
        folder, name = os.path.split(path)
        if folder in ("/", ""):
            return None
        parent = self._parent(folder) or self.where(folder)
        return None if parent is None else parent / name

    def _around(self, path: str) -> list[str]:
        """The targets that contain ``path``, innermost first."""
        held = (
            target for target in self.sources if path == target or path.startswith(f"{target.rstrip('/')}/")
        )
        return sorted(held, key=len, reverse=True)

    def _parent(self, folder: str) -> Path | None:
        """The source folder of files that were copied individually: for ``/app`` after ``COPY server.js
        /app/``."""
        for target, source in self.sources.items():
            inner = os.path.relpath(target, folder)
            if not inner.startswith("..") and source.as_posix().endswith(f"/{inner}"):
                return Path(source.as_posix().removesuffix(f"/{inner}"))
        return None

    def below(self, folder: str) -> Iterator[tuple[str, Path]]:
        """All files in a folder of the container, recursively, sorted by their relative paths."""
        found: dict[str, Path] = {}
        for target, source in self.sources.items():
            if target == folder or folder.startswith(f"{target.rstrip('/')}/"):
                start = source / os.path.relpath(folder, target)
                for path in sorted(start.rglob("*")) if start.is_dir() else ():
                    found[path.relative_to(start).as_posix()] = path
            elif target.startswith(f"{folder}/"):
                inner = os.path.relpath(target, folder)
                if source.is_dir():
                    for path in sorted(source.rglob("*")):
                        found[f"{inner}/{path.relative_to(source).as_posix()}"] = path
                else:
                    found[inner] = source
        yield from sorted((name, path) for name, path in found.items() if path.is_file())
