name: Tools
description: Installs what the make targets do not install themselves. The job must run as root in a Debian container that has Rust.

runs:
  using: composite
  steps:
    - name: Trust the checkout, which another user owns
      shell: bash
      run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: actions/setup-go@v7
      with:
        go-version-file: clients/go/go.mod
        cache: false
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: 25
    - uses: stCarolas/setup-maven@v5.1
      with:
        maven-version: 3.10.3
    # The builds of actions/setup-python need a newer glibc than the container has.
    - id: conda
      uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
        environment-name: python
        create-args: python=3.15
    - name: Put that Python first
      shell: bash
      run: echo "${{ steps.conda.outputs.environment-path }}/bin" >>"$GITHUB_PATH"
