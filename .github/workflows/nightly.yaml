# Runs the tests on Kubernetes and each part of `.ci/run release`, side by side.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  # For a tag, release.yaml calls this workflow.
  workflow_call:

permissions:
  contents: read

defaults:
  run:
    # Unlike the default, this sets `pipefail`.
    shell: bash

jobs:
  # So a new part of .ci/release is never left out.
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      checks: ${{ steps.list.outputs.checks }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        run: |
          checks=$(.ci/release --list | jq --raw-input --null-input --compact-output '["build kubernetes", "release " + inputs]')
          echo "checks=$checks" >> "$GITHUB_OUTPUT"

  check:
    needs: list
    name: ${{ matrix.check }}
    strategy:
      fail-fast: false
      matrix:
        check: ${{ fromJSON(needs.list.outputs.checks) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: rust:1-bookworm
      # The test cluster creates namespaces, mounts and cgroups. Only the host's root cgroup can pass on its controllers
      # while it has processes.
      options: --init --privileged --cgroupns host --shm-size 1g
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The commits of earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      # The older Maven of conda-forge downloads the required one.
      - name: Install Maven
        working-directory: /opt
        run: |
          version=3.10.3
          micromamba create --quiet --yes --prefix /opt/older-maven --override-channels --channel conda-forge --no-deps maven
          older-maven/bin/mvn --quiet --batch-mode dependency:copy \
            -Dartifact="org.apache.maven:apache-maven:$version:tar.gz:bin" -DoutputDirectory=.
          tar --extract --file "apache-maven-$version-bin.tar.gz"
          echo "/opt/apache-maven-$version/bin" >> "$GITHUB_PATH"
      - run: .ci/run ${{ matrix.check }}
