"""The program of a holder: it keeps a container's network alive, and creates sockets in it for the hub.

It runs as a plain file, and imports next to nothing, because a restarting service waits for it.
"""

import _socket
import struct
import sys
import time

HUB = "/shared/hub"
PATIENCE = 60.0
"""Seconds for which a holder waits for the hub."""
ORDER = "=iiii"
"""Family, type, protocol and number of the wanted sockets."""


def serve(process: str) -> None:
    """Answer the hub's orders until it ends."""
    hub = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
    deadline = time.monotonic() + PATIENCE
    while hub.connect_ex(HUB):  # the hub starts at the same time
        if time.monotonic() > deadline:
            sys.exit("the hub does not answer")
        time.sleep(0.02)
    hub.send(process.encode())
    while order := hub.recv(64):
        family, kind, protocol, count = struct.unpack(ORDER, order)
        try:
            made = [_socket.socket(family, kind, protocol) for _ in range(count)]
        except OSError as error:
            hub.send(str(error.errno).encode())
            continue
        descriptors = struct.pack(f"={count}i", *(one.fileno() for one in made))
        hub.sendmsg([b"0"], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, descriptors)])
        for one in made:
            one.close()


if __name__ == "__main__":
    serve(sys.argv[1])
