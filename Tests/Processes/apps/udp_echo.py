"""An application that answers datagrams: `who` with its name, everything else with itself. usage: udp_echo.py NAME ADDRESS PORT"""

import socket
import sys

name, address, port = sys.argv[1:]
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind((address, int(port)))
while True:
    datagram, client = server.recvfrom(65536)
    server.sendto(name.encode() if datagram == b"who" else datagram, client)
