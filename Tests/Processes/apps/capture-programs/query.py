"""Prints the address of a name of one label. usage: query.py SOURCE_PORT SERVER NAME"""

import socket
import struct
import sys

port, server, name = sys.argv[1:]
with socket.socket(type=socket.SOCK_DGRAM) as client:
    client.settimeout(60)
    client.bind(("", int(port)))
    client.connect((server, 53))
    client.send(struct.pack("!6HB", 1, 0x100, 1, 0, 0, 0, len(name)) + name.encode() + struct.pack("!B2H", 0, 1, 1))
    print(socket.inet_ntoa(client.recv(512)[-4:]))
