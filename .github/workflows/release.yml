# Turns a tag such as v0.1.0 into a draft release with the packages of both architectures. It publishes to no registry.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  TAG: ${{ github.ref_name }}

jobs:
  packages:
    name: packages for ${{ matrix.architecture }}
    strategy:
      matrix:
        include:
          # `release-check` runs `make packages`, and tests what that has written.
          - architecture: amd64
            runner: ubuntu-24.04
            targets: audit release-check
          - architecture: arm64
            runner: ubuntu-24.04-arm
            targets: packages
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 360
    # ci.yml explains the container. Its glibc is the oldest that the packages run on.
    container:
      image: rust:bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: make check-tag
      - uses: ./.github/actions/tools
      - run: make ${{ matrix.targets }}
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.architecture }}
          path: target/packages
          if-no-files-found: error

  draft:
    name: draft the release
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: target/artifacts
      - run: make draft-release PACKAGES=target/artifacts
        env:
          GH_TOKEN: ${{ github.token }}
