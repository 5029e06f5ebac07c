"""Reads the types of a Swift program from its reflection metadata, so that fields count even if no test makes them appear."""

from __future__ import annotations

import pathlib
import re
import struct
import subprocess

# In a mangled name, a byte below 0x18 begins a reference of four more bytes. 1 leads to a type, and 2 to a pointer to one.
REFERENCE: re.Pattern[bytes] = re.compile(rb"[\x01-\x17]....|[^\x00-\x17]+", re.DOTALL)
MODULE, EXTENSION, ANONYMOUS = range(3)


class Types:
    """A type is the address of its descriptor."""

    def __init__(self, program: str) -> None:
        file = pathlib.Path(program).read_bytes()
        headers = subprocess.check_output(["readelf", "-SlW", program], text=True)
        self._bytes: bytes = b""
        for segment in re.findall(r"LOAD +(\w+) (\w+) \w+ (\w+)", headers):
            offset, address, size = (int(word, 16) for word in segment)
            self._bytes = self._bytes.ljust(address, b"\0") + file[offset:offset + size]
        sections = {name: range(int(start, 16), int(start, 16) + int(size, 16))
                    for name, start, size in re.findall(r"\] (\S+) +\w+ +(\w{16}) \w+ (\w+)", headers)}
        relocations = (struct.unpack_from("<3q", self._bytes, place) for place in sections[".rela.dyn"][::24])
        self._pointers: dict[int, int] = {place: target for place, _, target in relocations if target}
        every = [self._follow(place) for place in sections["swift5_type_metadata"][::4] if self._number(place) % 4 == 0]
        self._by_name: dict[str, int] = {self.name(each): each for each in every}

    def find(self, name: str) -> int:
        """By the end of its name. Among several, that of the admin socket's modules wins."""
        found = [full for full in self._by_name if full.endswith(f".{name}")]
        of_admin = [full for full in found if full in (f"AdminProtocol.{name}", f"Admin.{name}")]
        found = of_admin or [full for full in found if full.partition(".")[2] == name] or found
        assert len(found) == 1, f"the program has not exactly one type {name}: {found}"
        return self._by_name[found[0]]

    def name(self, context: int) -> str:
        kind = self._bytes[context] & 0x1F
        if kind == MODULE:
            return self._text(context + 8)
        if kind == EXTENSION:
            extended = self._mangled(context + 8)[0]
            return self.name(extended) if isinstance(extended, int) else extended
        parent = self._follow(context + 4)
        parent = self._pointers.get(parent - 1) if parent % 2 else parent
        outer = self.name(parent) if parent else ""
        return outer if kind == ANONYMOUS else f"{outer}.{self._text(context + 8)}"

    def coding_keys(self, owner: int) -> list[str] | None:
        """None for a type that is not coded as an object."""
        keys = self._by_name.get(f"{self.name(owner)}.CodingKeys")
        return keys and list(self.fields(keys))

    def fields(self, owner: int) -> dict[str, list[int | str]]:
        """Stored properties or cases, each with the parts of its mangled type."""
        if not self._number(owner + 16):
            return {}
        table = self._follow(owner + 16)
        rows = (table + 16 + 12 * index for index in range(self._number(table + 12)))
        return {self._text(row + 8): self._mangled(row + 4) if self._number(row + 4) else [] for row in rows}

    def _number(self, place: int) -> int:
        return struct.unpack_from("<i", self._bytes, place)[0]

    def _follow(self, pointer: int) -> int:
        return pointer + self._number(pointer)

    def _text(self, pointer: int) -> str:
        start = self._follow(pointer)
        return self._bytes[start:self._bytes.index(0, start)].decode()

    def _mangled(self, pointer: int) -> list[int | str]:
        parts: list[int | str] = []
        place = self._follow(pointer)
        while part := REFERENCE.match(self._bytes, place):
            target = self._follow(place + 1)
            parts.append({1: target, 2: self._pointers.get(target)}.get(part[0][0]) or part[0].decode("latin-1"))
            place = part.end()
        return parts
