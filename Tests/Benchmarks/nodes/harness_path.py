"""Imported first, this lets a benchmark import the modules of harness/ and apps/, as pytest.ini does for the rings."""

import pathlib
import sys

sys.path[1:1] = [str(pathlib.Path(__file__).resolve().parents[2] / "Processes" / folder) for folder in ("harness", "apps")]
