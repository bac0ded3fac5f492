"""The user's own systems, unmodified: read from a Compose file or a Procfile, run in networks of their own,
put under load, disturbed, and compared in other setups."""

TYPE_CHECKING = False  # for type checkers it is true
if TYPE_CHECKING:
    from polyarch.own_systems.readers.detect import is_system_file, read, read_command

__all__ = ["is_system_file", "read", "read_command"]


def __getattr__(name: str) -> object:
    """Import names on first use: ``enter.py`` runs without any installed package."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from polyarch.own_systems.readers import detect

    return getattr(detect, name)
