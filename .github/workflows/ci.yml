# Runs the tiers as parallel jobs. docs/internals/testing.md describes them; the logic belongs in the Makefile, not here.
name: CI

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

# A new push to a pull request cancels the run before it. Each commit of main has a group of its own.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

defaults:
  run:
    shell: bash

jobs:
  choose:
    name: choose the tiers
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      tiers: ${{ steps.choose.outputs.tiers }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      # A push to main has no base, and so runs all tiers.
      - id: choose
        env:
          BASE: ${{ github.event.pull_request.base.sha }}
        run: |
          tiers=$(make tiers FORMAT=json)
          echo "tiers=$tiers" >>"$GITHUB_OUTPUT"

  tier:
    name: ${{ matrix.tier }}
    needs: choose
    strategy:
      fail-fast: false
      matrix:
        tier: ${{ fromJSON(needs.choose.outputs.tiers) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The scripts install Debian's packages. The fault tests need root, FUSE and namespaces, and `--init` reaps the nodes that they kill.
    container:
      image: rust:bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: make ci TIERS=${{ matrix.tier }}

  platform:
    name: demo and test on ${{ matrix.runner }}
    needs: choose
    if: contains(fromJSON(needs.choose.outputs.tiers), 'test')
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: make demo
      - run: make test
