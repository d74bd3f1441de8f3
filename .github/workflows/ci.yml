name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ubuntu:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the compatibility tests run earlier releases
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - name: Check and test
        run: sudo env "PATH=$PATH" "PYTHON=$PYTHON" .ci/run
      - name: Keep each test's result and duration
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: test-reports
          path: build/reports/
          overwrite: true # when the job is run again
      - name: Self-test
        run: sudo .venv/bin/sot-tui doctor --self-test

  macos:
    name: macos (${{ matrix.source }} Python ${{ matrix.python }})
    runs-on: macos-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        include:
          # A framework build, which replaces argv[0].
          - { source: homebrew, python: "3.15" }
          # A standalone build.
          - { source: uv, python: "3.15" }
    env:
      VERSION: ${{ matrix.python }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install Homebrew's Python
        if: matrix.source == 'homebrew'
        run: |
          brew install --overwrite "python@$VERSION"
          echo "PYTHON=$(brew --prefix "python@$VERSION")/bin/python$VERSION" >> "$GITHUB_ENV"
      - name: Install uv's Python
        if: matrix.source == 'uv'
        run: |
          brew install uv
          uv python install "$VERSION"
          echo "PYTHON=$(uv python find --managed-python "$VERSION")" >> "$GITHUB_ENV"
      - name: Install as a user would, and run the self-test
        run: |
          "$PYTHON" -m venv "$RUNNER_TEMP/installed"
          "$RUNNER_TEMP/installed/bin/pip" install --quiet .
          "$RUNNER_TEMP/installed/bin/sot-tui" doctor --self-test
      - name: Check
        if: ${{ !cancelled() }}
        run: make check SKIP=test PYTHON="$PYTHON"
      - name: Test what differs on macOS
        # Much of the remaining suite inspects Linux itself, through /proc, strace and namespaces.
        if: ${{ !cancelled() }}
        run: >
          .venv/bin/python -m pytest tests/system/test_imports.py
          tests/system/macos/test_desktop.py tests/system/macos/test_disk_names.py tests/system/macos/test_self_test.py
