# The rules that are newer than those of .golangci.yml, for the lines that have changed since this commit.
version: "2"
run:
  build-tags: [invariants, synctests]
issues:
  new-from-rev: 2c77e003
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false
linters:
  default: none
  enable: [gocritic]
  settings:
    gocritic:
      disable-all: true
      enabled-checks: [ruleguard]
      settings:
        ruleguard:
          failOn: all
          rules: ${base-path}/internal/testing/lintrules/plain.go
