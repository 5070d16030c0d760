# Runs `.ci/run` for each push and pull request.
name: ci

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # The tests install Debian's servers as root. The init process collects the programs that they kill.
    # They need privileges for user namespaces, a small tmpfs, and XFS on a loop device.
    container:
      image: rust:1.95-bookworm
      options: --init --shm-size 1g --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # The checks read the history: which files are exempt, and whether a release's fixture was changed.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # For actionlint.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run
