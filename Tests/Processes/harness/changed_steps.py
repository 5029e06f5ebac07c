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


ONE_MODE = "Every cluster is hardened."

CHANGED_STEPS: list[ChangedStep] = [
    ChangedStep("harden", "mesh-node apply --wait -f cache.yaml >/dev/null\n", "", ONE_MODE),
    ChangedStep("harden", """Open now, closed by hardening:
…
Would stop working:
…
  ServiceEntry shop/cache: calls 127.0.0.1, which is local to a node (on n1, n2, n3)
      to keep it: "localEndpointNamespaces": ["shop"]
…
The cluster is not hardened. Follow the remedies first, or accept the loss: mesh-node cluster harden --yes
exit code 79
""", "…leave it out, because every cluster is hardened\n…\nexit code 2\n", ONE_MODE),
    ChangedStep("harden", """```sh
mesh-node cluster harden --yes | tail -1
mesh-node status | grep hardened
```

```text
The cluster is hardened.…
  hardened     yes
```
""", "", ONE_MODE),
    ChangedStep("harden", "in a hardened cluster that needs", "that needs", ONE_MODE),
    ChangedStep("harden", """```sh
mesh-node cluster harden --undo
mesh-node delete --wait -f cache.yaml >/dev/null
```

```text
The cluster is not hardened.
```
""", "", ONE_MODE),
]
