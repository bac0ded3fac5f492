"""Services are found by DNS too."""

from __future__ import annotations

import pytest
from dnslib import RCODE, DNSRecord
from labs import Here, script

from polyarch.own_systems.sandbox.dns import answer

PLACES = {"users": "10.201.0.1", "db.shop": "10.201.0.2"}


@pytest.mark.parametrize(
    ("name", "kind", "code", "found"),
    [
        ("users", "A", RCODE.NOERROR, ["10.201.0.1"]),
        ("DB.shop", "A", RCODE.NOERROR, ["10.201.0.2"]),
        ("users", "AAAA", RCODE.NOERROR, []),
        ("example.com", "A", RCODE.NXDOMAIN, []),
    ],
)
def test_a_query_is_answered_with_the_address_of_a_service(
    name: str, kind: str, code: int, found: list[str]
) -> None:
    query = DNSRecord.question(name, kind)
    reply = DNSRecord.parse(answer(query.pack(), PLACES))
    assert reply.header.id == query.header.id
    assert reply.header.rcode == code
    assert [str(record.rdata) for record in reply.rr] == found


QUERY = DNSRecord.question("users").pack()


@pytest.mark.parametrize("junk", [b"", b"x" * 17, QUERY[:-5], QUERY[:12] + b"\xff" * 40])
def test_junk_gets_no_answer(junk: bytes) -> None:
    with pytest.raises(ValueError):
        answer(junk, PLACES)


ASK = """
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.settimeout(5)
s.sendto(bytes.fromhex('000101000001000000000000') + b'\\x03one\\0\\0\\1\\0\\1', ('127.0.0.11', 53))
print('it is', socket.inet_ntoa(s.recv(512)[-4:]), 'and', socket.gethostbyname('one'))
"""


@pytest.mark.local
@pytest.mark.usefixtures("namespaces")
def test_a_service_can_ask_dockers_name_server_or_be_one(here: Here) -> None:
    own = "import socket; socket.socket(type=socket.SOCK_DGRAM).bind(('0.0.0.0', 53)); print('bound')"
    lab = here.open("names", script("one", own, completes=True), script("two", ASK, completes=True))
    here.run(lab.start("one-0"))
    assert (lab.folder / "one-0.log").read_text() == "bound\n"
    here.run(lab.start("two-0"))
    _, _, by_server, _, by_file = (lab.folder / "two-0.log").read_text().split()
    assert by_server == by_file
    here.run(lab.close())
