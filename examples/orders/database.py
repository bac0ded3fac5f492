"""A minimal client of PostgreSQL, so that the example needs nothing but Python."""

import contextlib
import socket


@contextlib.contextmanager
def transaction():
    """Yields a function that runs a statement with a text as $1, and returns its only column."""
    with socket.create_connection(("db", 5432), timeout=10) as server, server.makefile("rb") as answers:

        def exchange(kind, body):
            server.sendall(kind + (4 + len(body)).to_bytes(4) + body)
            rows = []
            while head := answers.read(5):
                answer = answers.read(int.from_bytes(head[1:]) - 4)
                if head[:1] == b"Z":
                    return rows
                if head[:1] == b"E":
                    raise ConnectionError(f"PostgreSQL: {answer}")
                if head[:1] == b"D":
                    rows.append(answer[6:].decode())
            raise ConnectionError("PostgreSQL has closed the connection")

        def sql(statement, text=""):
            quoted = "'" + text.replace("'", "''") + "'"
            return exchange(b"Q", statement.replace("$1", quoted).encode() + b"\0")

        exchange(b"", b"\0\3\0\0user\0postgres\0\0")
        sql("BEGIN")
        yield sql
        sql("COMMIT")
