"""Puts the compiled kernel into a wheel, which then is for one platform and one version of Python."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class Kernel(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """``version`` is "editable" for an installation in place, which finds the kernel there."""
        made = sorted(Path(self.root, "src", "polyarch").glob("_*.so*"))
        if made and version == "standard":
            source = Path(self.root, "src")
            made += source.glob("polyarch/foreign/tracer/tracer-*.bin")
            build_data["force_include"] = {str(file): str(file.relative_to(source)) for file in made}
            build_data |= {"pure_python": False, "infer_tag": True}
