name: Long tests

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: swift:6.3-bookworm
      # The tests boot hosts in namespaces, and wait for the end of orphaned processes, which process 1 has to reap.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build the last release from its commit.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: scripts/install/packages make python3 bzip2
      - uses: mamba-org/setup-micromamba@v2
      - run: make long
