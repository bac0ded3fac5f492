"""The connections that the user's database accepts, which the pools of a plan must fit."""

from polyarch.diagnosis.checks.architectures.databases import used_databases
from polyarch.diagnosis.checks.architectures.examination import MoveExamination
from polyarch.diagnosis.copy.scenario import CannotTry
from polyarch.own_systems.products.attachments.database import MYSQL, POSTGRESQL, Unavailable

_QUERIES = {POSTGRESQL: "SHOW max_connections", MYSQL: "SELECT @@max_connections"}


def connection_limit(examination: MoveExamination) -> int | None:
    """The limit of the SQL database with the most calls; None if there is none, or if it does not answer."""

    async def ask() -> int | None:
        try:
            database, *_ = await used_databases(
                examination.known, examination.observer.stores, _QUERIES, "database"
            )
            [(limit,)] = await database.fetch(_QUERIES[database.service.what])
        except CannotTry, Unavailable:
            return None
        return int(limit)

    return examination.subject.wait(ask) if examination.known.runs else None
