# Runs the steps of .ci/run that need no cluster, and the commands of the README on macOS.
name: checks

on:
  push:
    # For a tag, release.yaml calls this workflow.
    branches: ["**"]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    # Unlike the default, this sets `pipefail`.
    shell: bash

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # .ci/run installs Debian's packages as root. Ubuntu has Chromium only as a snap.
    container:
      image: rust:1-bookworm
      # Tests wait for the end of orphaned processes, mount small file systems, and start Chromium.
      options: --init --cap-add SYS_ADMIN --security-opt apparmor=unconfined --shm-size 1g
    env:
      CI_ADVISORIES: require
    steps:
      # Only .ci/release needs earlier commits.
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      # Without `restore-keys`: cargo removes no outdated build, so the folder would grow until the disk is full.
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/reckon
            /usr/local/cargo/registry
          key: >-
            linux-${{ hashFiles('Cargo.*', '.cargo/config.toml', '.ci/run', 'node/clients/*/make',
            'node/clients/typescript/tools/package-lock.json', 'node/testkit/install') }}
      - run: .ci/run lint build local simulation
      - name: Keep only dependencies and tools for the cache
        run: |
          for folder in target target/lint; do
            cargo clean --workspace --target-dir ~/.cache/reckon/"$folder"
          done

  macos:
    # A release has no files for macOS, and does not wait for this job.
    if: github.ref_type != 'tag'
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install Rust
        run: |
          rust=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
          rustup toolchain install "$rust" --profile minimal --no-self-update
          rustup default "$rust"
      - run: cargo tour
      - run: cargo quick-test
