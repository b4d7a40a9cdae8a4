# Runs what is too long for each push, with new seeds every night.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    name: ${{ matrix.targets }}
    runs-on: ubuntu-24.04
    container:
      image: golang:1.26-bookworm
      options: --privileged # the chart's tests run a Docker engine
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        targets:
          - test test-seeds-all RAPID_SEED=0 FIRST=${{ github.run_number }}00000
          - test-clocks SEEDS=200 FIRST=${{ github.run_number }}000
          - test-oracle SEQUENCES=5000 FIRST=${{ github.run_number }}0000
          - test-race-all cross-build
          - test-mutations
          - test-migration compare-kafka
          - test-packaging QUIRE_TEST_LONG=1
          - test-chart
          - test-ordinary-all SKIPS=memory-cgroups,cpu-cgroups FIRST=${{ github.run_number }}000
          - fuzz
          - vulncheck
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the ordinary suite builds the last release
      - uses: ./.github/actions/make
        with:
          targets: ${{ matrix.targets }}
