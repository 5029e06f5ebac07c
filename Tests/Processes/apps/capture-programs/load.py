"""Calls a URL until it is ended, each time with a new lookup and connection. Prints seconds and outcome of each call."""

import sys
import time
import urllib.request

while True:
    began = time.monotonic()
    try:
        outcome = urllib.request.urlopen(sys.argv[1], timeout=60).status
    except OSError as error:
        outcome = error
    print(f"{time.monotonic() - began:.3f} {outcome}", flush=True)
    time.sleep(0.01)
