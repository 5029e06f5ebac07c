"""Where the files of the repository are."""

import pathlib

ROOT: pathlib.Path = pathlib.Path(__file__).resolve().parents[3]
# Programs and plug-ins that run in a mesh or beside it.
APPS: pathlib.Path = ROOT / "Tests/Processes/apps"
# Stands before a command that downloads.
RETRY: str = str(ROOT / "scripts/install/retry")
