"""The public API of `Transport`, from the symbol graph of its built module."""

import json
import pathlib
import re
import subprocess
import tempfile

from paths import ROOT

from released.record import Fact, facts


def declaration(symbol: dict) -> str:
    """Without what no caller sees."""
    words = [part["spelling"] for part in symbol["declarationFragments"] if part["kind"] != "internalParam"]
    return " ".join("".join(words).split()).replace(" :", ":").removesuffix(" { get set }")


def narrowed(text: str) -> list[str]:
    """A declaration that takes any distributed actor also takes a `MeshActor`, which is all that 0.5.0 took."""
    return [text, re.sub(r"(\w+): DistributedActor, \1\.(ActorSystem == SocketActorSystem|ID == MeshActorID)$", r"\1: MeshActor", text)]


def api(build: pathlib.Path) -> set[Fact]:
    target = json.loads(subprocess.check_output(["swiftc", "-print-target-info"]))["target"]["triple"]
    maps = [build / "CLinux.build/module.modulemap", *ROOT.glob("Sources/**/COpenSSL/module.modulemap")]
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["swift", "symbolgraph-extract", "-module-name", "Transport", "-target", target, "-I", build / "Modules",
                        *(word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}")), "-module-cache-path", folder,
                        "-skip-synthesized-members", "-output-dir", folder], check=True)
        graphs = [json.loads(path.read_text()) for path in pathlib.Path(folder).glob("*.symbols.json")]
    symbols = {symbol["identifier"]["precise"]: symbol for graph in graphs for symbol in graph["symbols"]}
    names = {identifier: ".".join(symbol["pathComponents"]) for identifier, symbol in symbols.items()}
    found = {fact for identifier, symbol in symbols.items() for fact in facts("Transport", names[identifier], narrowed(declaration(symbol)))}
    for link in (link for graph in graphs for link in graph["relationships"] if link["kind"] == "conformsTo" and link["source"] in names):
        found |= facts("Transport", names[link["source"]], [names.get(link["target"]) or link["targetFallback"].partition(".")[2]])
    return found
