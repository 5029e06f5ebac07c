"""A name server at the given address that takes every UPDATE, knows slow.test after 2.3 s, and fails all else."""

import socket
import sys
import threading

UPDATE, SERVFAIL = 5, 2
SLOW = b"\4slow\4test\0\0\1\0\1"
ADDRESS = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton("198.51.100.7")

server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind((sys.argv[1], 53))
while True:
    request, client = server.recvfrom(512)
    opcode = request[2] >> 3 & 15
    if request[12:].startswith(SLOW):
        threading.Timer(2.3, server.sendto, (request[:2] + b"\x81\x80\0\1\0\1\0\0\0\0" + SLOW + ADDRESS, client)).start()
    else:
        server.sendto(request[:2] + bytes([request[2] | 0x80, 0x80 if opcode == UPDATE else 0x80 | SERVFAIL]) + request[4:], client)
