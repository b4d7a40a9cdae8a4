# Runs the archives and the test packages of the artifact "dist" on each system that they are for.
name: systems
on: workflow_call
permissions:
  contents: read
jobs:
  run:
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel, windows-2025]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist
      - uses: ./.github/actions/toolchains
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - run: python packaging/systems/installed.py dist
      - run: go test -tags synctests ./quiretest ./internal/base/oserror ./internal/base/fileurl
