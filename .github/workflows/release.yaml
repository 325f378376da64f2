# Publishes the files of `cargo release-files` for a tag. See node/docs/release.md.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions: {}

concurrency: release-${{ github.ref }}

defaults:
  run:
    # Unlike the default, this sets `pipefail`.
    shell: bash

env:
  # The container registry that accepts the token of a workflow. Its host differs between GitHub and GitHub Enterprise.
  REGISTRY_HOST: ${{ vars.REGISTRY_HOST }}

jobs:
  checks:
    uses: ./.github/workflows/checks.yaml
    permissions:
      contents: read

  nightly:
    uses: ./.github/workflows/nightly.yaml
    permissions:
      contents: read

  build:
    strategy:
      matrix:
        include:
          - architecture: amd64
            runner: ubuntu-24.04
          - architecture: arm64
            runner: ubuntu-24.04-arm
            flags: --only-programs
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          version=$(sed --quiet 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, must be v$version as in Cargo.toml"
            exit 1
          fi
      - name: Check the variable of the registry
        run: 'echo "${REGISTRY_HOST:?set this variable of the repository to the host of its container registry}"'
      - name: Install Rust and the locked dependencies
        run: |
          rust=$(sed --quiet 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
          rustup toolchain install "$rust" --profile minimal --no-self-update
          rustup default "$rust"
          cargo fetch --locked
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # The runner has Helm.
      - name: Make the files
        run: cargo release-files --registry "$REGISTRY_HOST/${GITHUB_REPOSITORY,,}" ${{ matrix.flags }}
      - name: Start the programs and images
        working-directory: target/release-files
        run: |
          tar --extract --file reckon-*-linux-*.tar.gz --directory "$RUNNER_TEMP"
          "$RUNNER_TEMP/reckon-node" --version
          "$RUNNER_TEMP/kubectl-reckon" port-forward --help
          for name in node operator connect; do
            docker load --input image-"$name"-*.tar
            docker run --rm --pull never "$REGISTRY_HOST/${GITHUB_REPOSITORY,,}/$name:${GITHUB_REF_NAME#v}" --version
          done
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.architecture }}
          path: target/release-files
          if-no-files-found: error
          retention-days: 7

  # Only this job may write. It runs no code of the repository or of its dependencies.
  publish:
    needs: [checks, nightly, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: built
      - name: Join the files of both architectures
        run: |
          mkdir files
          sort --key 2 built/{amd64,arm64}/SHA256SUMS > files/SHA256SUMS
          rm built/*/SHA256SUMS
          mv built/*/* files
          cd files
          sha256sum --check --strict SHA256SUMS
      - name: Sign in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          buildah login --username "$GITHUB_ACTOR" --password-stdin "$REGISTRY_HOST" <<< "$TOKEN"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin "$REGISTRY_HOST" <<< "$TOKEN"
      - name: Push the images and charts
        run: |
          registry=$REGISTRY_HOST/${GITHUB_REPOSITORY,,} version=${GITHUB_REF_NAME#v}
          for name in node operator connect; do
            buildah manifest create "localhost/$name"
            for architecture in amd64 arm64; do
              buildah manifest add "localhost/$name" "oci-archive:$PWD/files/image-$name-$version-linux-$architecture.tar"
            done
            buildah manifest push --all "localhost/$name" "docker://$registry/$name:$version"
          done
          for chart in reckon-crds reckon; do
            helm push "files/$chart-$version.tgz" "oci://$registry/charts"
          done
      # Go finds the versions of a module in a subfolder only by tags that begin with this folder.
      - name: Tag the Go module
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          git=repos/$GITHUB_REPOSITORY/git tag=node/clients/go/$GITHUB_REF_NAME
          tagged=$(gh api "$git/matching-refs/tags/$tag" --jq ".[] | select(.ref == \"refs/tags/$tag\") | .object.sha")
          if [ -z "$tagged" ]; then
            gh api "$git/refs" --raw-field "ref=refs/tags/$tag" --raw-field "sha=$GITHUB_SHA"
          elif [ "$tagged" != "$GITHUB_SHA" ]; then
            echo "::error::the tag $tag points to $tagged, must be a lightweight tag of $GITHUB_SHA"
            exit 1
          fi
      # Last, so that a published install.yaml never names a missing image.
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: >-
          gh release create "$GITHUB_REF_NAME" files/* --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes
          --prerelease=${{ contains(github.ref_name, '-') }}
