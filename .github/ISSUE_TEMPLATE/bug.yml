name: Bug report
description: Something fails, or behaves differently from AWS or the manual.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >
        Report vulnerabilities privately, as `SECURITY.md` describes. Issues are public, so do not
        include key material, passphrases, access keys, database URLs or backup files.
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `keyward version`.
    validations:
      required: true
  - type: textarea
    id: environment
    attributes:
      label: Environment
      description: How you run keyward, the operating system, the database, and the client's version.
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: The commands and their output. If you can, reproduce the problem with `keyward dev`.
    validations:
      required: true
  - type: textarea
    id: expected
    attributes:
      label: Expected result
      description: If AWS behaves differently, include its response or a link to its documentation.
    validations:
      required: true
  - type: textarea
    id: diagnosis
    attributes:
      label: Doctor and logs
      description: The output of `keyward doctor`, and any relevant lines of the server's log.
      render: text
