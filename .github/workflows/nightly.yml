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
          - fuzz
          - vulncheck
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/make
        with:
          targets: ${{ matrix.targets }}
