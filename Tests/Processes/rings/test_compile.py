"""The tests reuse what `make demo` has built in a terminal."""

import pty
import subprocess

from paths import ROOT

COMPILE = ROOT / "scripts/build/compile"
MANIFEST = """// swift-tools-version:6.0
import PackageDescription
let package = Package(name: "Small", targets: [.target(name: "Small")])
"""


def test_a_build_without_a_terminal_reuses_one_with_a_terminal(tmp_path, monkeypatch):
    def planned_commands():
        return (tmp_path / ".build/release.yaml").read_text()

    (tmp_path / "Package.swift").write_text(MANIFEST)
    (tmp_path / "Sources/Small").mkdir(parents=True)
    (tmp_path / "Sources/Small/Small.swift").write_text("public let answer = 1\n")
    command = [COMPILE, "-c", "release", "--package-path", tmp_path]
    controller, terminal = pty.openpty()
    with open(controller), open(terminal):
        subprocess.run(command, stdout=terminal, stderr=terminal, check=True)
    in_terminal = planned_commands()
    # SwiftPM plans a build anew only if something has changed, such as the environment.
    monkeypatch.setenv("ANOTHER_TARGET", "1")
    subprocess.run(command, capture_output=True, check=True)
    assert planned_commands() == in_terminal
