"""A visit that sends a GraphQL query with POST names no write."""

import json
from pathlib import Path

import pytest

from polyarch.diagnosis.copy.journey import names_a_write
from polyarch.own_systems.requests.job import Requests


@pytest.mark.parametrize(
    ("document", "is_a_read"),
    [
        ("query { title }", True),
        ("{ title }", True),
        ("query Title($id: ID) { book(id: $id) { title } }", True),
        ("mutation { rename(title: 1) }", False),
        ("query A { title } mutation B { rename(title: 1) }", False),
        ("herons at dawn", False),
    ],
)
def test_only_a_document_without_a_mutation_is_a_read(document, is_a_read):
    visit = Requests().journey_of([f"POST /graphql {json.dumps({'query': document})}"], Path())
    assert names_a_write(visit) is not is_a_read
