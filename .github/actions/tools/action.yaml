name: tools
description: Installs the programs that .ci/run needs into a container of Debian.

runs:
  using: composite
  steps:
    - name: Let root use the checkout of the runner's user
      shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - name: Install Rust
      shell: bash
      run: |
        rust=$(sed --quiet 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
        rustup toolchain install "$rust" --profile minimal --component clippy,rustfmt --no-self-update
        rustup default "$rust"
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache-dependency-path: node/clients/go/go.sum
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    # Installs Python, and MinIO for the tests of backups.
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-version: 2.9.0-0
        init-shell: none
        generate-run-shell: false
    # The builds of setup-python are for Ubuntu.
    - name: Install Python
      shell: bash
      run: |
        micromamba create --quiet --yes --prefix /opt/python --override-channels --channel conda-forge python=3.15
        ln --symbolic /opt/python/bin/python3 /usr/local/bin/python3
