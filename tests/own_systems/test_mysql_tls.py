"""The proxy reads the statements of MySQL's clients although they use TLS."""

import asyncio
import contextlib
import socket
import ssl

import pytest
import trustme

from polyarch.runtimes.links.ledger import told
from polyarch.runtimes.links.rules import Rule
from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import Wires

pytestmark = pytest.mark.local

ISSUER = trustme.CA()
ROWS = b"row" * 1_000_000
MYSQL, MARIADB = 0xA01, 0xA00


def packet(number, body):
    return len(body).to_bytes(3, "little") + bytes([number]) + body


def receive(sock):
    def exactly(size):
        data = b""
        while len(data) < size:
            if not (more := sock.recv(size - len(data))):
                raise ConnectionResetError
            data += more
        return data

    return exactly(int.from_bytes(exactly(4)[:3], "little"))


def serve(listener, heard):
    """A server that requires TLS, and asks for the password in plain text as caching_sha2_password does."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    ISSUER.issue_cert("db").configure_cert(context)
    with contextlib.suppress(OSError), listener.accept()[0] as plain:
        plain.sendall(packet(0, b"\x0a9.1.0\0"))
        receive(plain)
        with context.wrap_socket(plain, server_side=True) as sock:
            for number, answer in (3, b"\x01\x04"), (5, b"\0"), (1, ROWS):
                heard.append(receive(sock))
                sock.sendall(packet(number, answer))


def ask(address, capabilities, verifies):
    context = ssl.create_default_context()
    ISSUER.configure_trust(context)
    if not verifies:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    with contextlib.suppress(ssl.SSLError), socket.create_connection(address, 20) as plain:
        receive(plain)
        plain.sendall(packet(1, capabilities.to_bytes(4, "little") + bytes(28)))
        with context.wrap_socket(plain, server_hostname="db") as sock:
            for number, text in (2, b"ada"), (4, b"SWORDFISH\0"), (0, b"\x03UPDATE coupons SET x = " + ROWS):
                sock.sendall(packet(number, text))
                answer = receive(sock)
            return answer
    return None


def converse(*, capabilities=MYSQL, verifies=False, is_own=True, rules=(), times=1):
    """Returns the clients' last answers, what the server has heard, and the names in the ledger."""

    async def run(server, front):
        def connect(_):
            sock = socket.socket()
            sock.setblocking(False)
            return "db", sock, server.getsockname()

        wires = Wires()
        wires.disturb(rules)
        wires.listen(front, Wire(3306, connect, is_own=is_own), lambda _: "web")
        answers, heard = [], []
        for _ in range(times):
            asking = asyncio.to_thread(ask, front.getsockname(), capabilities, verifies)
            answers.append((await asyncio.gather(asking, asyncio.to_thread(serve, server, heard)))[0])
        return answers, heard, [told(exchange).what for exchange in wires.exchanges()]

    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_server(("127.0.0.1", 0)) as front:
        front.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
        return asyncio.run(run(server, front))


@pytest.mark.parametrize("rules", [[], [Rule(delay=0.002)]])
def test_statements_are_read_and_the_password_is_not(rules):
    answers, heard, names = converse(rules=rules)
    assert answers == [ROWS]
    assert heard == [b"ada", b"SWORDFISH\0", b"\x03UPDATE coupons SET x = " + ROWS]
    assert list(filter(None, names)) == ["UPDATE coupons SET"]


@pytest.mark.parametrize("other", [{"is_own": False}, {"capabilities": MARIADB}])
def test_outside_servers_and_mariadbs_connectors_keep_the_real_certificate(other):
    answers, _, names = converse(verifies=True, **other)
    assert answers == [ROWS]
    assert not any(names)


def test_a_client_that_refuses_our_certificate_gets_the_real_one_from_then_on():
    assert converse(verifies=True, times=2)[0] == [None, ROWS]
