"""What the programs of harness/call_lab.py share: the journal from which a history is made, and the ways to end a connection."""

import fcntl
import json
import os
import socket
import struct
import time

UNSENT_BYTES = 0x894B
LINE = b"0123456789\n"


class Journal:
    """Each note is one write, so a killed program leaves whole lines. All hosts have the same clock."""

    def __init__(self, name):
        self.file = os.open(f"{name}.journal", os.O_WRONLY | os.O_CREAT | os.O_APPEND)

    def note(self, event, id, **facts):
        os.write(self.file, json.dumps({"event": event, "id": id, "at": time.monotonic(), **facts}).encode() + b"\n")


def keep_alive(connection):
    """Without the mesh, this takes an idle connection through a forgetful firewall, and repeats a lost reset."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (socket.TCP_KEEPIDLE, 2), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 120):
        connection.setsockopt(socket.IPPROTO_TCP, option, value)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


def say_farewell(connection, size, is_reset):
    """Writes the last bytes and closes. A reset drops what the own kernel has not sent, so it waits for that."""
    connection.sendall(bytes(size))
    if is_reset:
        while struct.unpack("i", fcntl.ioctl(connection, UNSENT_BYTES, bytes(4)))[0]:
            connection.send(b"")
            time.sleep(0.001)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    # The readers that were made of the socket would keep it open.
    os.close(connection.detach())


def count_to_end(read, errors=OSError):
    count = 0
    try:
        while data := read(65536):
            count += len(data)
    except errors:
        pass
    return count
