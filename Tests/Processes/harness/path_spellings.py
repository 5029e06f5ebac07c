"""Spellings of a path, and how servers read them. The readings follow those servers, and share no code with the gateway's."""

from __future__ import annotations

import posixpath
import random
import re
from urllib.parse import unquote

SEPARATORS: list[str] = ["/", "/", "//", "%2f", "%2F", "%5c", "\\", "/./", "/%2e/", ";a/", "/;/", "/.;/", "%2f.%2f", "/x/..%2f", "/x/..;/", "/x//../"]
CLIMBS: list[str] = ["/..", "/%2e%2e", "%2f..", "/..;a", "%2F%2e.", "%5c..", "/.%2e"]


def spelling(draw: random.Random, page: str, open_prefix: str = "/public") -> str:
    """Some servers read the result as `page`, and some do not."""
    path = open_prefix + draw.choice(CLIMBS) if draw.random() < 0.5 else ""
    for segment in page.strip("/").split("/"):
        at = draw.randrange(len(segment))
        written = draw.choice([segment] * 4 + [f"{segment[:at]}%{ord(segment[at]):02x}{segment[at + 1:]}", segment.upper()])
        path += draw.choice(SEPARATORS) + written
    path += draw.choice(["", "", "", ";.css", "/"])
    return path if path.startswith("/") else "/" + path


def resolved(path: str) -> str:
    return posixpath.normpath(re.sub("/+", "/", path))


def readings(path: str) -> set[str]:
    path = path.partition("?")[0]
    return {
        # nginx, Python's file server and Go's.
        resolved(unquote(path)),
        # Tomcat.
        resolved(unquote(re.sub(";[^/]*", "", path))),
        # Tomcat behind an nginx that hands on its own reading.
        resolved(unquote(re.sub(";[^/]*", "", resolved(unquote(path))))),
        # IIS.
        resolved(unquote(path).replace("\\", "/")).lower(),
        # Express.
        path.lower(),
    }


def reaches(path: str, prefix: str) -> bool:
    return any(f"{reading}/".startswith(f"{prefix}/") for reading in readings(path))
