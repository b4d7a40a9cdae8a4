# The rules for all lines: those of go vet, and staticcheck's defaults.
version: "2"
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
linters:
  default: none
  enable: [govet, staticcheck, unused]
  settings:
    staticcheck:
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
  exclusions:
    generated: disable
    rules:
      # staticcheck's own directive, which golangci-lint does not read.
      - linters: [staticcheck]
        source: '//lint:ignore '
      # Nor does it read the directive at the top of this file.
      - path: internal/security/tlsconfig/revocation.go
        text: SA1019
