"""boto3 against the stand-in for S3, on loopback."""

import asyncio
import io
import sys
import threading

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from polyarch.own_systems.description.outside import OutsideHost, sentences
from polyarch.own_systems.instruments.stand_ins.authority import Authority
from polyarch.own_systems.instruments.stand_ins.messages import Request
from polyarch.own_systems.instruments.stand_ins.s3 import EMULATOR, ObjectStore
from polyarch.own_systems.instruments.stand_ins.server import StandIn

CAT = {"Bucket": "photos", "Key": "pets/a cät+%41?.png"}
pytestmark = pytest.mark.filterwarnings("ignore:S3 key was not disposed")


@pytest.fixture
def stand_in():
    return StandIn("s3.files.test", (), ObjectStore())


@pytest.fixture
def s3(stand_in, monkeypatch, tmp_path):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.delenv("AWS_PROFILE", raising=False)
    for name in "AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE":
        monkeypatch.setenv(name, str(tmp_path / "none"))
    authority, done = Authority(), asyncio.Event()
    (tmp_path / "ca.pem").write_bytes(authority.certificate)
    with asyncio.Runner() as runner:
        tls = authority.context("127.0.0.1")  # only with TLS does boto3 send aws-chunked
        server = runner.run(asyncio.start_server(stand_in.serve_http, "127.0.0.1", 0, ssl=tls))
        (thread := threading.Thread(target=runner.run, args=[done.wait()], daemon=True)).start()
        client = boto3.Session("dummy", "dummy", region_name="eu-west-1").client(
            "s3",
            endpoint_url=f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}",
            verify=str(tmp_path / "ca.pem"),
            config=Config(proxies={}, retries={"max_attempts": 0}),
        )
        yield client
        client.close()
        runner.get_loop().call_soon_threadsafe(done.set)
        thread.join()
        server.close()


def code_of(call, **arguments):
    with pytest.raises(ClientError) as raised:
        call(**arguments)
    return raised.value.response["Error"]["Code"]


def keys(s3):
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket="photos", MaxKeys=1)
    return [one["Key"] for page in pages for one in page.get("Contents", ())]


@pytest.mark.parametrize("with_moto", [False, True])
def test_whole_objects(s3, with_moto):
    if with_moto:
        assert keys(s3) == []
    s3.head_bucket(Bucket="photos")
    assert code_of(s3.head_object, **CAT) == "404"
    s3.put_object(**CAT, Body=b"meow" * 600_000, ContentType="image/png", Metadata={"by": "ada"})
    head = s3.head_object(**CAT)
    assert (head["ContentLength"], head["ContentType"]) == (2_400_000, "image/png")
    assert (head["Metadata"], head.get("ContentEncoding")) == ({"by": "ada"}, None)
    assert s3.get_object(**CAT)["Body"].read() == b"meow" * 600_000
    s3.delete_object(**CAT)
    assert code_of(s3.get_object, **CAT) == "NoSuchKey"


def test_tags_copies_conditions_and_multipart_uploads(s3, stand_in):
    tags, film = [{"Key": "kind", "Value": "cat"}], bytes(range(256)) * 40_000
    s3.put_object(**CAT, Body=b"meow")
    s3.put_object_tagging(**CAT, Tagging={"TagSet": tags})
    assert s3.get_object_tagging(**CAT)["TagSet"] == tags
    assert s3.get_object(**CAT, Range="bytes=1-2")["Body"].read() == b"eo"
    assert code_of(s3.put_object, **CAT, IfNoneMatch="*") == "PreconditionFailed"
    assert code_of(s3.abort_multipart_upload, **CAT, UploadId="none") == "NoSuchUpload"
    s3.copy_object(Bucket="photos", Key="copy", CopySource=CAT)
    s3.upload_fileobj(io.BytesIO(film), "photos", "film")
    s3.download_fileobj("photos", "film", received := io.BytesIO())
    assert received.getvalue() == film
    saved = stand_in.objects.snapshot()
    s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": "copy"}, {"Key": "film"}]})
    assert keys(s3) == [CAT["Key"]]
    stand_in.objects.restore(saved)
    assert keys(s3) == ["copy", "film", CAT["Key"]]
    assert s3.get_object_tagging(**CAT)["TagSet"] == tags
    assert code_of(s3.get_object_torrent, **CAT) == "NotImplemented"
    assert stand_in.unsupported == ["GET of an object with torrent"]


def test_snapshots_from_before_and_after_moto_took_over(s3, stand_in):
    saved = {}
    for name in "abc":
        s3.put_object(Bucket="photos", Key=name, Body=name.encode())
        saved[name] = stand_in.objects.snapshot()
        keys(s3)
    for name in "bacbba":
        stand_in.objects.restore(saved[name])
        assert keys(s3) == [one for one in "abc" if one <= name]
        assert s3.get_object(Bucket="photos", Key=name)["Body"].read() == name.encode()
        s3.put_object(Bucket="photos", Key=name, Body=b"changed")


def test_without_the_extra_the_rest_is_refused_with_a_remark(s3, stand_in, monkeypatch):
    monkeypatch.setitem(sys.modules, EMULATOR, None)
    s3.put_object(**CAT, Body=b"meow")
    assert code_of(s3.delete_object_tagging, **CAT) == "NotImplemented"
    assert s3.get_object(**CAT)["Body"].read() == b"meow"
    host = OutsideHost(name=stand_in.host, process="web-0", called=True, unsupported=stand_in.unsupported)
    assert host.is_untested
    assert "with tagging (install polyarch[s3]" in sentences([host])[-1]


@pytest.mark.parametrize("host", ["photos.s3.files.test", "photos.files.test"])
def test_a_bucket_may_be_in_the_host_name(host):
    store = ObjectStore()

    def ask(method, target, body=b""):
        return asyncio.run(store.respond(Request(host, method, target, {}, body)))

    ask("PUT", "/pets/cat.png", b"meow")
    assert ask("HEAD", "/dog.png").status == 404
    assert b"<Key>pets/cat.png<" in ask("GET", "/?list-type=2").body


def test_tags_may_come_with_the_content_type_of_a_form():
    store, headers = ObjectStore(), {"content-type": "application/x-www-form-urlencoded"}

    def ask(method, target, body=b""):
        return asyncio.run(store.respond(Request("photos.s3.files.test", method, target, headers, body)))

    ask("PUT", "/cat", b"meow")
    ask("PUT", "/cat?tagging", b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>")
    assert b"<Value>b<" in ask("GET", "/cat?tagging").body
    assert ask("GET", "/cat").body == b"meow"
