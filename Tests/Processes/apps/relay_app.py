"""An application for tests of upgrades. usage: relay_app.py ADDRESS PORT [URL]

It answers a POST with its body; with a URL, with the answer that it gets from there on a new connection.
"""

import sys
import time
import urllib.error
import urllib.request

from server import Server


def respond(request):
    status, body = 200, request.body()
    try:
        if len(sys.argv) > 3:
            body = urllib.request.urlopen(sys.argv[3], body, timeout=60).read()
        else:
            # So that requests are under way at any moment.
            time.sleep(0.03)
    except urllib.error.HTTPError as error:
        status, body = 500, b"the application's call: %d %s" % (error.code, error.read())
    except OSError as error:
        status, body = 500, f"the application's call: {error}".encode()
    request.answer(status, body)


Server((sys.argv[1], int(sys.argv[2])), respond, "POST").wait()
