# Runs the make targets of .ci/run for each push, one job for each group.
name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    name: ${{ matrix.targets }}
    runs-on: ubuntu-24.04
    container:
      image: golang:1.27-bookworm
      options: --privileged # the packaging tests create namespaces
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        targets:
          - test check QUIRE_TEST_LONG=ci
          - test SUITE=race
          - test SUITE='clients oracle json-schema'
          - test SUITE=kafka
          - test SUITE=clocks
          - lint test SUITE='console alerts chart'
          - test SUITE=testkits
          - test SUITE=packaging
          - test SUITE=ordinary SKIPS=memory-cgroups,cpu-cgroups # a container's own cgroup passes no controllers on
          - vulncheck
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the linter compares with the last release
      - uses: ./.github/actions/make
        with:
          targets: ${{ matrix.targets }}
