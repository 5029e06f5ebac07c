"""The steps of the last release's task pages that differ with this program. A release empties the list."""

from typing import NamedTuple


class ChangedStep(NamedTuple):
    # Its name in docs/tasks, without the ending.
    page: str
    # A part of a command or of its output, which that page has once, and the text that takes its place.
    released: str
    present: str
    # The words with which the newest section of CHANGELOG.md tells users of it.
    changelog: str


CHANGED_STEPS: list[ChangedStep] = []
