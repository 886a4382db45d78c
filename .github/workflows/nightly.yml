# Runs the checks that may fail although no commit has changed: new seeds, and new advisories.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        target: [nightly, audit]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # ci.yml explains the container.
    container:
      image: rust:bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: make ${{ matrix.target }}
      - name: Keep the histories, logs and inputs of a failure
        if: failure() && matrix.target == 'nightly'
        uses: actions/upload-artifact@v7
        with:
          name: nightly-failure
          path: |
            target/nightly
            chaos-tests/fuzz/artifacts
          if-no-files-found: ignore
