"""The released path of the pytest plugin, for ``pytest -p polyarch.cli.plugin``."""

from pytest_polyarch import polyarch_check, pytest_addoption

__all__ = ["polyarch_check", "pytest_addoption"]
