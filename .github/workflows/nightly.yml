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
      image: golang:1.27-bookworm
      options: --privileged # the packaging tests run a Docker engine
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        targets:
          - test RAPID_SEED=0
          - test SUITE=seeds-all RAPID_SEED=0 FIRST=${{ github.run_number }}00000
          - test SUITE=clocks SEEDS=200 FIRST=${{ github.run_number }}000
          - test SUITE=oracle SEQUENCES=5000 SEEDS=50 FIRST=${{ github.run_number }}0000
          - test SUITE='race-all cross-build'
          - test SUITE=uneven FIRST=${{ github.run_number }}00
          - test SUITE=kafka-all JOBS=6
          - test SUITE=mutations
          - test SUITE='migration definitions'
          - test SUITE=packaging QUIRE_TEST_LONG=1
          - test SUITE='windows arm64 dist'
          - test SUITE=ordinary-all SKIPS=memory-cgroups,cpu-cgroups FIRST=${{ github.run_number }}000
          - test SUITE=fuzz
          - vulncheck
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the ordinary suite builds the last release
      - name: Install the emulators
        if: contains(matrix.targets, 'windows')
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends binutils-mingw-w64-x86-64 libarchive-tools qemu-user-static wine wine64
      - uses: ./.github/actions/make
        with:
          targets: ${{ matrix.targets }}
  chart:
    runs-on: ubuntu-24.04 # which has Docker, kind and kubectl
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # for the charts and the image of earlier releases
      - uses: ./.github/actions/toolchains
      - uses: azure/setup-helm@v5
      - run: |
          export KUBECONFIG=$RUNNER_TEMP/kubeconfig
          kind create cluster
          docker build -t quire:local .
          git archive d1e0dae3 | docker build -t quire:0.8.0 -
          kind load docker-image quire:local quire:0.8.0
          make test SUITE=kubernetes
  dist:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - uses: ./.github/actions/toolchains
      - run: make dist
      - uses: actions/upload-artifact@v6
        with:
          name: dist
          path: dist
          retention-days: 1
  systems:
    needs: dist
    uses: ./.github/workflows/systems.yml
