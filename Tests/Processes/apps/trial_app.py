"""Answers every request, and calls its own service ten times a second through the mesh. usage: trial_app.py ADDRESS PORT"""

import http.client
import sys
import time
import urllib.request

from server import Server

Server((sys.argv[1], int(sys.argv[2])))
while True:
    try:
        urllib.request.urlopen(f"http://web:{sys.argv[2]}/", timeout=2).close()
    except (OSError, http.client.HTTPException):
        pass
    time.sleep(0.1)
