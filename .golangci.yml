# .ci/lint applies these linters to the Go files that were created after version 0.6.0.
version: "2"

run:
  build-tags: [long]
  relative-path-mode: wd

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck and unused

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
