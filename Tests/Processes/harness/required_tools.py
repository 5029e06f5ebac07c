"""Ends a benchmark that lacks a tool before it measures anything."""

import shutil
import sys


def require(*tools: str) -> None:
    if lacking := [tool for tool in tools if not shutil.which(tool)]:
        sys.exit(f"error: this benchmark needs programs that are not on the PATH: {', '.join(lacking)}")
