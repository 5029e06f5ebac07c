"""Says how `connect` ends for each address. usage: connect.py ADDRESS:PORT...

Servers on port 82 are expected to be silent, and are not waited for long.
"""

import errno
import socket
import sys

for argument in sys.argv[1:]:
    address, _, port = argument.rpartition(":")
    try:
        socket.create_connection((address, int(port)), timeout=0.5 if port == "82" else 30).close()
        print("ok")
    except OSError as error:
        print(errno.errorcode.get(error.errno, "silent"))
