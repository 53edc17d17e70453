name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        parts:
          - checks simulation
          - unit
          - processes
          - conformance
          - browser installed recipes
    container:
      # The tests install their servers from Debian, as root.
      image: node:26-bookworm
      options: --init --shm-size 1g
    steps:
      - uses: actions/checkout@v4
        with:
          # The compatibility tests build earlier releases.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory '*'
      - run: apt-get update
      - run: .ci/run ${{ matrix.parts }}
