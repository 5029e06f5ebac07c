"""The application of each host in chaos_life.py. usage: chaos_app.py NAME

It answers HTTP with its name on port 9000 of the loopback address, and echoes bytes on port 9001.
"""

import sys

from server import RawServer, Server, echo

RawServer(("127.0.0.1", 9001), echo)
Server(("127.0.0.1", 9000), lambda request: request.answer(200, sys.argv[1]), version="HTTP/1.0").wait()
