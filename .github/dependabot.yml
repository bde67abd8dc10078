# CONTRIBUTING.md lists the steps that some of these updates need before they are merged.
version: 2

updates:
  - package-ecosystem: gomod
    directories: [/, /conformance, /examples/go, /tools]
    schedule:
      interval: weekly
    groups:
      go:
        update-types: [minor, patch]
    ignore:
      - dependency-name: modernc.org/libc # must be the version that modernc.org/sqlite requires

  - package-ecosystem: npm
    directories: [/conformance/js, /e2e/console, /examples/node]
    schedule:
      interval: weekly
    groups:
      npm:
        update-types: [minor, patch]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    groups:
      actions:
        patterns: ['*']
