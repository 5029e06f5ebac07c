"""Records what the nodes report in a scene, for the replay in Tests/Unit/InspectionTests/Replay. `make scene-records` makes all anew."""

from __future__ import annotations

import contextlib
import gzip
import json
import pathlib
import re
from collections.abc import Iterator

from mesh import Mesh, UnixConnection

# Swift writes a dictionary whose keys are no strings as a list of keys and values in turn.
KEYS_AND_VALUES: set[str] = {"usual", "waitingSince", "ejected", "ejectedReplicas", "returns"}


def read(mesh: Mesh) -> dict:
    with contextlib.closing(UnixConnection(f"{mesh.directory}/.mesh/n1/admin.sock", 60)) as admin:
        admin.request("GET", "/v1/traffic/evidence")
        return json.load(admin.getresponse())


def words(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield from re.findall(r"[\w.-]+", value)
    elif isinstance(value, (list, dict)):
        for item in value.values() if isinstance(value, dict) else value:
            yield from words(item)


def without(services: set[str], value: object, name: str = "") -> object:
    """Leaves out what concerns the other scenes of a shared mesh."""
    if isinstance(value, dict):
        return {key: without(services, item, key) for key, item in value.items() if "/" not in key or services.isdisjoint(words(key))}
    if not isinstance(value, list):
        return value
    size = 2 if name in KEYS_AND_VALUES else 1
    entries = [value[start:start + size] for start in range(0, len(value), size)]
    return [without(services, item) for entry in entries if services.isdisjoint(words(entry)) for item in entry]


def write(folder: str, name: str, record: dict) -> None:
    path = pathlib.Path(folder, f"{name}.json.gz")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(gzip.compress(json.dumps(record, sort_keys=True, separators=(",", ":")).encode(), mtime=0))
