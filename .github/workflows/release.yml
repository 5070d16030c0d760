# Makes a release from a tag such as v1.2.3. It needs a green tests/PROOF.md, and publishes only the programs that it names.
# Every command here is a script that also runs on a developer's machine.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The compilers of the proof: others would give other programs.
    container: rust:1.95-bookworm
    strategy:
      matrix:
        platform: [linux-x86_64, linux-aarch64, macos-x86_64, macos-aarch64]
    steps:
      - uses: actions/checkout@v5
        with:
          # The check compares the tag with the proof's commit.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/need jq musl-tools python3-pip qemu-user
      - run: deploy/release check "$GITHUB_REF_NAME" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - run: deploy/package --platform ${{ matrix.platform }}
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.platform }}
          path: target/packages
          if-no-files-found: error

  # Nothing is published before it has run on its own kind of machine.
  try:
    needs: build
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    strategy:
      matrix:
        include:
          - { platform: linux-x86_64, runner: ubuntu-24.04 }
          - { platform: linux-aarch64, runner: ubuntu-24.04-arm }
          - { platform: macos-x86_64, runner: macos-15-intel }
          - { platform: macos-aarch64, runner: macos-15 }
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: ${{ matrix.platform }}
          path: target/packages
      - run: deploy/release try target/packages
      - if: runner.os == 'Linux'
        run: .ci/demo target/packages/quorate-*.tar.gz

  publish:
    needs: try
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          path: target/platforms
      - run: deploy/release collect target/files target/platforms/*
      - run: deploy/release publish target/files
        env:
          GH_TOKEN: ${{ github.token }}
