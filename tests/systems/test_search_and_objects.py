"""The real Meilisearch, MinIO and OpenSearch, which ``make stores-test`` installs."""

import contextlib
import json

import pytest

from notes import check_bug_and_twin, project
from polyarch.own_systems.products.catalogue.elasticsearch import Elasticsearch
from polyarch.own_systems.products.catalogue.meilisearch import Meilisearch
from polyarch.own_systems.products.catalogue.minio import Minio
from rewinding import require, running

pytestmark = [pytest.mark.systems, pytest.mark.further, pytest.mark.usefixtures("without_lines")]

MEILISEARCH = {"image": "getmeili/meilisearch:v1.5", "environment": {"MEILI_MASTER_KEY": "key-1"}}
MINIO = {"image": "minio/minio", "command": "server /data --console-address :9001"}
OPENSEARCH = {
    "image": "opensearchproject/opensearch:3",
    "environment": {"discovery.type": "single-node", "OPENSEARCH_JAVA_OPTS": "-Xms256m -Xmx256m"},
}


@pytest.mark.parametrize(
    ("program", "service", "port", "product"),
    [
        ("meilisearch", MEILISEARCH, 7700, "Meilisearch"),
        ("minio", MINIO, 9000, "MinIO"),
        ("opensearch", OPENSEARCH, 9200, "Elasticsearch"),
    ],
)
def test_a_note_that_is_saved_twice_is_found(tmp_path, program, service, port, product):
    require(program)
    check_bug_and_twin(project(tmp_path, program, f"http://store:{port}", service), "local", product)


def test_meilisearch_is_rewound_with_its_indexes_and_settings(tmp_path):
    require("meilisearch")
    steps = [
        (
            "POST",
            "/indexes/books/documents",
            [{"id": n, "title": f"Book {n}", "price": 1.5} for n in range(30)],
        ),
        ("PUT", "/indexes/books/documents", [{"id": 1, "title": "Émile"}]),
        ("PATCH", "/indexes/books/settings", {"filterableAttributes": ["price"], "stopWords": ["the"]}),
        ("DELETE", "/indexes/books/documents/2"),
        ("POST", "/indexes", {"uid": "films", "primaryKey": "name"}),
        ("DELETE", "/indexes/books"),
    ]
    with (
        running(tmp_path, {"db": MEILISEARCH}) as system,
        contextlib.closing(Meilisearch(system.socket(), ("", "key-1"))) as server,
    ):

        def dump():
            return {
                index["uid"]: (
                    index["primaryKey"],
                    server.ask("GET", f"/indexes/{index['uid']}/settings"),
                    sorted(map(str, server.ask("GET", f"/indexes/{index['uid']}/search?limit=99")["hits"])),
                )
                for index in server.ask("GET", "/indexes")["results"]
            }

        system.check_rewinding(lambda step: server.ask(*step), steps, dump)


def test_opensearch_is_rewound_with_its_mappings_aliases_and_routing(tmp_path):
    require("opensearch")
    mappings = {"properties": {"title": {"type": "keyword"}}}
    steps = [
        (
            "PUT",
            "/books-1",
            {"aliases": {"books": {}}, "mappings": mappings, "settings": {"number_of_shards": 3}},
        ),
        ("PUT", "/books/_doc/a%2Fb?routing=ada", {"title": "Émile"}),
        ("POST", "/books/_doc", {"title": "Walden"}),
        ("POST", "/books/_update/a%2Fb?routing=ada", {"doc": {"title": "Julie"}}),
        ("PUT", "/books/_doc/2", {"title": "Emma", "pages": 400}),
        ("DELETE", "/books/_doc/a%2Fb?routing=ada"),
        ("DELETE", "/books-1"),
    ]
    with (
        running(tmp_path, {"db": OPENSEARCH}) as system,
        contextlib.closing(Elasticsearch(system.socket(), ("", ""))) as server,
    ):

        def dump():
            indices = server.ask("GET", "/books*")
            hits = server.ask("GET", "/books*/_search")["hits"]["hits"]
            shapes = [
                (i["aliases"], i["mappings"], i["settings"]["index"]["number_of_shards"])
                for i in indices.values()
            ]
            return shapes, sorted(map(str, hits))

        system.check_rewinding(lambda step: server.ask(*step), steps, dump)


def test_minio_is_rewound_with_its_buckets_and_metadata(tmp_path):
    require("minio")
    statement = {"Effect": "Allow", "Principal": "*", "Resource": ["arn:aws:s3:::photos/*"]}
    policy = {
        "Version": "2012-10-17",
        "Statement": [statement | {"Action": ["s3:GetObject", "s3:PutObject"]}],
    }
    key = "/photos/a%20b%2B/%C3%A9.png"
    steps = [
        ("PUT", "/photos"),
        ("PUT", key, b"\0one", {"content-type": "image/png", "x-amz-meta-owner": "ada"}),
        ("PUT", key, b"\0two", {"content-type": "image/png", "x-amz-meta-owner": "bob"}),
        ("PUT", "/photos?policy=", json.dumps(policy).encode()),
        ("DELETE", key),
        ("DELETE", "/photos"),
    ]
    login = {"MINIO_ROOT_USER": "ada", "MINIO_ROOT_PASSWORD": "password-1", "MINIO_REGION": "eu-west-1"}
    with (
        running(tmp_path, {"db": MINIO | {"environment": login}}) as system,
        contextlib.closing(Minio(system.socket(), ("ada", "password-1"))) as server,
    ):
        server.region = "eu-west-1"

        def dump():
            found = server.send("GET", key, allow=404)
            shown = [found.headers.get(name) for name in ("content-type", "x-amz-meta-owner")]
            statuses = [server.send("GET", path, allow=404).status for path in ("/photos", "/photos?policy=")]
            return statuses, found.status == 200 and (found.body, shown)

        system.check_rewinding(lambda step: server.send(*step), steps, dump)
