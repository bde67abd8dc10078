# The manual as a site with search. `make site` copies the pages to dist/pages and builds dist/site.
site_name: keyward
docs_dir: dist/pages
site_dir: dist/site
use_directory_urls: false

strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false # the fonts would come from another site
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    - {media: '(prefers-color-scheme: light)', scheme: default}
    - {media: '(prefers-color-scheme: dark)', scheme: slate}

plugins:
  - search:
      # Query terms match by prefix and bypass the pipeline, so a stemmer would break them, and "to" would match "token".
      # The separator applies to both pages and queries. It drops punctuation, filler words and the plural "s".
      # It drops -e, -ed, -ing and -ion, even when partly typed, so that "rotate" finds "rotation".
      # It also splits "pkcs11", and names such as KeyId and Keycloak, each of which would count as a rare match for "key".
      separator: "[\\s\\-_,:;!?=#*/()\\[\\]{}\"`]+|\\.(?!\\d)|&(?:lt|gt|amp|quot);\
        |\\b(?:[Hh]ow|[Ww]hat|[Tt]he|an?|and|can|do|for|I|in|is|my|of|on|or|to|with|your)\\b\
        |(?<=[A-Za-z][a-z]{3})(?:ed?|i(?:ng?|on?)?)s?\\b\
        |(?<=[a-z]{2}[a-rt-z])s\\b|'s\\b|(?<=[Kk]ey|Keyward)(?=[A-Z])|(?<=[Kk]ey)(?=cloak|ring|store|tool)|(?<=[Cc][Ss])(?=11)"
      pipeline: [trimmer]
      fields:
        title: {boost: 6} # with the default of 1000, one word in a heading outranks a section that has every word

extra_css: [docs/site.css]

hooks: [tools/search_ranking.py]

markdown_extensions:
  - pymdownx.superfences
  - pymdownx.quotes: {callouts: true} # GitHub's > [!WARNING]
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the same anchors as on GitHub

nav:
  - README.md
  - docs/README.md
  - Getting started:
      - docs/getting-started/install.md
      - docs/getting-started/tutorial.md
      - docs/getting-started/concepts.md
      - docs/getting-started/console.md
  - Testing and CI:
      - docs/testing/local-kms.md
      - examples/README.md
      - docs/testing/seed-files.md
      - docs/testing/migrate-from-localstack.md
      - docs/testing/alongside-moto.md
      - docs/testing/test-installations.md
      - docs/testing/drills.md
      - docs/testing/failure-scenarios.md
  - Keys and integrations:
      - docs/keys/use-keys.md
      - docs/keys/key-lifecycle.md
      - docs/keys/ciphertext-formats.md
      - docs/keys/clients.md
      - docs/keys/migrate-from-aws-kms.md
      - docs/keys/kubernetes-vault-s3.md
      - docs/keys/nitro-enclaves.md
  - Access control:
      - docs/access/iam.md
      - docs/access/sso.md
      - docs/access/workload-identity.md
  - Operations:
      - docs/operations/production.md
      - docs/operations/teams.md
      - docs/operations/guardrails.md
      - docs/operations/configuration.md
      - docs/operations/sizing.md
      - docs/operations/tls.md
      - docs/operations/seals.md
      - docs/operations/hardware-seals.md
      - docs/operations/backup.md
      - docs/operations/backup-s3.md
      - docs/operations/restore.md
      - docs/operations/revoked-access.md
      - docs/operations/restore-keys.md
      - docs/operations/monitoring.md
      - docs/operations/upgrading.md
      - docs/operations/audit-log.md
      - docs/operations/siem-export.md
  - High availability:
      - docs/high-availability/scale-out.md
      - docs/high-availability/multi-node.md
      - docs/high-availability/example-deployment.md
      - docs/high-availability/kubernetes.md
      - docs/high-availability/database-failover.md
      - docs/high-availability/hsm-hosts.md
      - docs/high-availability/disaster-recovery-site.md
  - HSMs:
      - docs/hsms/create-key-store.md
      - docs/hsms/cloudhsm-cli.md
      - docs/hsms/pkcs11.md
      - docs/hsms/quorum-mfa-mtls.md
      - docs/hsms/external-key-stores.md
  - Troubleshooting:
      - docs/troubleshooting/error-messages.md
      - docs/troubleshooting/doctor.md
      - docs/troubleshooting/key-stores.md
      - docs/troubleshooting/kmsuser.md
      - docs/troubleshooting/hsms.md
      - docs/troubleshooting/network.md
      - docs/troubleshooting/key-material.md
      - docs/troubleshooting/xks.md
      - docs/troubleshooting/request-errors.md
      - docs/troubleshooting/alerts.md
      - docs/troubleshooting/disaster-recovery.md
      - docs/troubleshooting/corruption.md
      - docs/troubleshooting/key-compromise.md
  - Reference:
      - docs/reference/threat-model.md
      - docs/reference/cryptography.md
      - docs/reference/cli.md
      - docs/reference/json-output.md
      - docs/reference/doctor-reference.md
      - docs/reference/compatibility.md
      - docs/reference/tested-integrations.md
      - docs/reference/key-operations.md
      - docs/reference/pkcs11-library.md
      - docs/reference/data-directory.md
      - docs/reference/performance.md
      - CHANGELOG.md
  - Development:
      - docs/development/architecture.md
      - docs/development/dependencies.md
      - CONTRIBUTING.md
      - SECURITY.md
