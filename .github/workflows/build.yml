name: Build

on:
  pull_request:
  push:
    branches: [main]
    tags: ["[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    container:
      image: swift:6.3-bookworm
      # The tests wait for the end of orphaned processes, which process 1 has to reap.
      options: --init
    steps:
      - uses: actions/checkout@v5
      - run: scripts/install/packages make
      - name: Install the linters and the tools of the tests
        run: scripts/install/tools shellcheck ruff eslint openssl
      - run: make test

  package:
    if: github.ref_type == 'tag'
    needs: test
    strategy:
      matrix:
        include:
          - { runner: ubuntu-latest, suffix: "" }
          - { runner: ubuntu-24.04-arm, suffix: -arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    # Only a build on Debian 12 runs on the other systems.
    container: swift:6.3-bookworm
    steps:
      - uses: actions/checkout@v5
      - run: scripts/install/packages make
      - name: Let the package read the time of the commit
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make package
      - uses: actions/upload-artifact@v4
        with:
          name: mesh-node-${{ github.ref_name }}${{ matrix.suffix }}
          path: .build/package
          include-hidden-files: true
          if-no-files-found: error
