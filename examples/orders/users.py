"""Knows who may order."""

from database import transaction
from service import serve


def find(name):
    with transaction() as sql:
        return 200 if sql("SELECT name FROM users WHERE name = $1", name) else 404


serve({"GET /users": find})
