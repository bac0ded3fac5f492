"""The streams of containers end without a word."""

import gc
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

import docker

from polyarch.own_systems.sandbox.containers.streams import attach


class Owner:
    pass


def upgraded(listener):
    connection, _ = listener.accept()
    connection.recv(65536)
    connection.sendall(b"HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
    return connection


def test_a_stream_is_closed_with_its_owner_and_not_by_the_garbage_collector(monkeypatch):
    complaints, owner = [], Owner()
    gc.collect()
    monkeypatch.setattr(sys, "unraisablehook", complaints.append)
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
        listener.settimeout(30)
        accepted = pool.submit(upgraded, listener)
        client = docker.APIClient(f"tcp://127.0.0.1:{listener.getsockname()[1]}", version="1.41")
        client.trust_env = False
        stream = attach(client, "web", {"stdout": 1, "stream": 1}, owner)
        with accepted.result():
            assert not stream.closed
            del owner
            assert stream.closed
    del stream
    gc.collect()
    assert not complaints
