"""Spellings of a path and of a host, and how servers read paths. The readings follow those servers, and share no code with the gateway's."""

from __future__ import annotations

import posixpath
import random
import re
from collections.abc import Callable
from urllib.parse import unquote

SEPARATORS: list[str] = ["//", "//", "///", "%2f", "%2F", "/%2F", "%252f", "%5c", "\\", "/./", "/%2e/", ";a/", "%3ba/", "/;/", "/.;/", "%2f.%2f", "./",
                         "%20/", "/x/../", "/x/..%2f", "/x/..;/", "/x//../", "/x%2fy/../", "%c0%af"]
CLIMBS: list[str] = ["/..", "/%2e%2e", "%2f..", "%2f..", "/..;a", "/..;", "%2F%2e.", "%5c..", "\\..", "/.%2e", "/%252e%252e", "/..%3b", "//.."]
ENDINGS: list[str] = ["/", "/", "//", "/.", "/%2e", "%2f", "%2f.", "/;", ";", ";a", ".", "%20", "%00", "?", "#", "\\", "/x/..", "%2fx%2f.."]
# Some servers drop what follows one of these.
CUTS: list[str] = [";", ";", ";", "/;", "?", "#", "%3b", "%3f", "%23", "%00"]
# Only a client that writes its requests itself can send these.
RAW_BYTES: list[str] = [" ", "\t", "\r", "\x00", "\x0b", "\x0c", "\x1f", "\x7f", "\x85", "\xa0", "\xff"]
PORTS: list[str] = [":80", ":8080", ":8081", ":443", ":1", ":", ":0", ":080", ":+80", ":65616", ":x", ":80:80"]

# Takes the text so far, and the decoy.
Trick = Callable[[random.Random, str, str], str]


def replacing(pattern: str, change: Callable[[random.Random, str], str]) -> Trick:
    """The trick changes one match of the pattern."""
    def trick(draw: random.Random, text: str, _: str) -> str:
        if not (matches := list(re.finditer(pattern, text))):
            return text
        match = draw.choice(matches)
        return text[:match.start()] + change(draw, match[0]) + text[match.end():]

    return trick


def escaped(draw: random.Random, letter: str) -> str:
    return draw.choice(["%{:02x}", "%{:02x}", "%{:02X}", "%{:02X}", "%25{:02x}", "%u{:04x}"]).format(ord(letter))


def in_other_case(draw: random.Random, word: str) -> str:
    return draw.choice([word.swapcase(), word[0].swapcase() + word[1:], word[:-1] + word[-1].swapcase()])


def climbing(draw: random.Random, path: str, decoy: str) -> str:
    """Enters the decoy's path, and leaves it again."""
    entered = decoy.split("/")[1:]
    entered = entered[:draw.randint(1, len(entered))]
    climb = draw.choice(CLIMBS)
    climbs = "".join(draw.choice([climb, climb, draw.choice(CLIMBS)]) for _ in entered)
    return "/" + "/".join(entered) + climbs + draw.choice(["/", "%2f"]) + path[1:]


def ending_like(draw: random.Random, path: str, decoy: str) -> str:
    name = posixpath.basename(decoy)
    return path + draw.choice([f"{draw.choice(CUTS)}{name}"] * 3 + [f"{draw.choice(CUTS)}{decoy}", f"/{name}{draw.choice(CLIMBS)}"])


PATH_TRICKS: list[Trick] = [
    replacing("/", lambda draw, _: draw.choice(SEPARATORS)),
    replacing("/", lambda draw, _: draw.choice(["//", "%2F", ";a/"])),
    replacing("[^/]", escaped),
    replacing("[A-Za-z]+", in_other_case),
    climbing,
    ending_like,
    lambda draw, path, _: path + draw.choice(ENDINGS),
    lambda draw, path, decoy: draw.choice(["/", "/.", "/..", "/;", "//x", f"/{decoy}", f"{decoy}?", f"{decoy}#"]) + path,
]
HOST_TRICKS: list[Trick] = [
    replacing("[A-Za-z]+", in_other_case),
    replacing("[^:]", escaped),
    replacing("(?=:)|$", lambda draw, _: draw.choice([".", ".", ".", ".."])),
    lambda draw, host, _: host + draw.choice(PORTS),
    lambda draw, host, _: host + draw.choice(PORTS[:4]),
    lambda draw, host, decoy: host + draw.choice([":", ":80.", ":80@", "@", ",", ", ", " ", "/", "\\", "#", "?", ";"]) + decoy,
    lambda draw, host, decoy: draw.choice([f"{decoy}@", f"{decoy}:80@", f"{decoy},", f"{decoy} ", "@", "."]) + host,
]


def with_tricks(draw: random.Random, tricks: list[Trick], text: str, decoy: str) -> str:
    """Each trick loses some servers, so most spellings have few."""
    for _ in range(draw.choice([1, 1, 1, 2, 2, 3, 5])):
        text = draw.choice(tricks)(draw, text, decoy)
    return text


def spelling(draw: random.Random, page: str, decoy: str = "/public") -> str:
    """Some servers read the result as `page`, and some do not. `decoy` is a path that is open."""
    path = with_tricks(draw, PATH_TRICKS, page, decoy)
    return path if path.startswith("/") else "/" + path


def host_spelling(draw: random.Random, host: str, decoy: str) -> str:
    return with_tricks(draw, HOST_TRICKS, host, decoy)


def with_raw_byte(draw: random.Random, text: str) -> str:
    at = draw.choice([len(text), draw.randint(0, len(text))])
    return text[:at] + draw.choice(RAW_BYTES) + text[at:]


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
