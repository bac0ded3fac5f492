"""The safe order for a change, from how the schema differs and from the error."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.upgrades.plays import Fault
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.copy.scenario import Column

_OF_A_PLAN = "cached plan must not change result type"
FOR_A_NEW_FORM = "Accept both sets of fields in one release, and change the form only in the next."


def _without(columns: frozenset[Column], others: frozenset[Column]) -> list[Column]:
    """Those that the others lack, whatever their type."""
    names = {(column.table, column.name) for column in others}
    return sorted(column for column in columns if (column.table, column.name) not in names)


def _for_the_schema(known: Versions, error: str) -> str:
    """Empty unless the error names something that the migration has changed."""
    old, new, name = known.old_schema, known.migrated_schema, known.changed_name_in(error)
    dropped, added = _without(old, new), _without(new, old)
    if _OF_A_PLAN in error:
        return "Name the columns in place of SELECT * in one release, and change the table in the next."
    if name in {column.table for column in old} - {column.table for column in new}:
        return f"Stop using {name} in one release, and drop it in the next. After a rename, leave a view."
    if tables := {column.table for column in dropped if column.name == name}:
        advice = f"Stop using {name} in one release, and drop it in the next."
        if any(column.table in tables for column in added):
            advice += " If a new column replaces it, write both until then."
        return advice
    if any(column.name == name for column in added):
        return f"Give {name} a default in the database, or require it only in the next release."
    if any(column.name == name for column in old):
        return f"Add a column with the new type of {name}, write both, and switch in the next release."
    return ""


def for_the_old_code(known: Versions, fault: Fault) -> str:
    """For a failure on the new schema."""
    usual = "First release code that works before and after this migration, and migrate in the next release."
    return _for_the_schema(known, fault.error) or usual


def _for_what_is_missing(known: Versions) -> str:
    if missing := _without(known.fresh_schema, known.migrated_schema):
        names = some(f"{column.table}.{column.name}" for column in missing)
        return f"Only a fresh installation gets {names}. Add that to the migration."
    return ""


def for_a_failed_migration() -> str:
    """For a task or a start that ends with an error."""
    return (
        "If it works on a fresh installation, let it repair or fill the existing rows before it adds a "
        "constraint. If it does not, check its command."
    )


def for_the_migration(known: Versions, _: Fault) -> str:
    """For a new version that cannot use the old data."""
    usual = "Convert the old data in the migration, or let the new version accept the old format too."
    return _for_what_is_missing(known) or usual


def for_a_cache(_known: Versions, _: Fault) -> str:
    """For a value that outlives the version which has cached it."""
    return "Cache the new format under a new key. Otherwise, empty the cache once the old version is gone."


def for_an_old_reader(_known: Versions, _: Fault) -> str:
    """For what the new version writes."""
    return (
        "Accept the new format in one release, and write it only in the next. For a cache or a queue, a new "
        "key or name keeps the formats apart."
    )


def for_a_new_reader(_known: Versions, _: Fault) -> str:
    """For what the old version goes on writing after the migration."""
    return "Let the new version accept the old format too, and remove that code in the next release."


def for_an_old_form(_known: Versions, fault: Fault) -> str:
    """For a form that people have opened before the upgrade."""
    return f"Let the new version do without {some(sorted(fault.turn.lacks)) or 'new fields'} for one release."


def for_turns(_known: Versions, _: Fault) -> str:
    """For a row that both versions change."""
    return "Write both formats but read the old one in one release, and switch to the new one in the next."


def for_services(old: Sequence[str], new: Sequence[str]) -> str:
    """For calls between two versions."""
    return (
        f"Let each side accept both versions of the call for one release. Until then, do not upgrade "
        f"{some(new)} before {some(old)}."
    )


def for_a_rollback(known: Versions, fault: Fault) -> str:
    """For an old version that starts again."""
    return _for_the_schema(known, fault.error) or for_an_old_reader(known, fault)
