name: Tools
description: Installs what the make targets do not install themselves. The job must run as root in a Debian container that has Rust.

runs:
  using: composite
  steps:
    - name: Trust the checkout, which another user owns
      shell: bash
      run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
    - uses: actions/setup-node@v4
      with:
        node-version: 22
    - uses: actions/setup-go@v5
      with:
        go-version-file: clients/go/go.mod
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - shell: bash
      run: make ci-packages
