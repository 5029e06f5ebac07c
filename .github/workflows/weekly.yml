name: Long tests

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  groups:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        working-directory: scripts/test/stages
        run: python3 -c 'import json, rotation; print("names=" + json.dumps([group.name for group in rotation.GROUPS]))' >> "$GITHUB_OUTPUT"

  group:
    name: ${{ matrix.group }}
    needs: groups
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.groups.outputs.names) }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: swift:6.3-bookworm
      # The tests boot hosts in namespaces, and wait for the end of orphaned processes, which process 1 has to reap.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier versions from their commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: scripts/install/packages make python3 bzip2
      - uses: mamba-org/setup-micromamba@v2
      - run: make ci STAGES=${{ matrix.group }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: stages-${{ matrix.group }}
          path: .build/stages
          include-hidden-files: true
