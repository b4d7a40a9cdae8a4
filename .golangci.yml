# The rules for the lines that have changed since 0.5.0. Those for all lines are in .golangci.all.yml.
version: "2"
run:
  build-tags: [invariants, synctests]
issues:
  new-from-rev: a2f1db96
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false
linters:
  default: none
  enable: [errcheck, gocritic, lll]
  settings:
    errcheck:
      check-blank: true
    lll:
      line-length: 140
      tab-width: 4
    gocritic:
      disable-all: true
      enabled-checks: [ruleguard]
      settings:
        ruleguard:
          failOn: all
          rules: ${base-path}/internal/testing/lintrules/rules.go
  exclusions:
    rules:
      # Printing, and a deferred Close. Code that has written to a file closes it explicitly.
      - linters: [errcheck]
        source: 'fmt\.Fprint|^\s*defer \S+\.Close\(\)'
