name: Long tests

on:
  schedule:
    - cron: '0 2 * * 6'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        parts:
          - checks unit fuzz
          - simulation seeds
          - processes
          - conformance recipes
          - browser installed
          - releases
          - mutants-in-ci mutants
          - soak hosts-soak
    container:
      # The tests install their servers from Debian, as root.
      image: node:26-bookworm
      options: --init --shm-size 1g --privileged # for network namespaces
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
      - run: npm run servers -- --long
      - run: npm run test:long -- ${{ matrix.parts }}
