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

markdown_extensions:
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the same anchors as on GitHub

not_in_nav: /docs/runbooks/*.md
nav:
  - README.md
  - Try it:
      - docs/tour.md
      - docs/concepts.md
      - docs/getting-started.md
      - docs/encrypt-a-cluster.md
  - Use it in tests:
      - docs/testing.md
      - docs/seeds.md
      - docs/from-localstack.md
  - Set it up:
      - docs/production.md
      - docs/install.md
      - docs/operations.md
      - docs/seals.md
      - docs/records.md
      - docs/hardware.md
      - docs/tls.md
      - docs/backup.md
      - docs/monitoring.md
      - docs/upgrading.md
  - Run several nodes:
      - docs/company.md
      - docs/many-nodes.md
      - docs/hsms-of-nodes.md
      - docs/kubernetes.md
      - docs/database-outages.md
      - docs/second-site.md
  - Give access:
      - docs/clients.md
      - docs/accounts.md
      - docs/key-life.md
      - docs/sign-in.md
      - docs/workloads.md
      - docs/enclaves.md
      - docs/console.md
  - Use HSMs:
      - docs/cloudhsm-cli.md
      - docs/pkcs11.md
      - docs/mtls.md
      - docs/quorum.md
      - docs/external-key-stores.md
  - Audit it:
      - docs/security.md
      - docs/trail.md
      - docs/log-systems.md
      - docs/disk-space.md
      - docs/deleted-keys.md
  - Repair it:
      - docs/doctor.md
      - docs/troubleshooting.md
      - docs/runbooks/README.md
      - docs/drills.md
      - docs/disaster-recovery.md
      - docs/theft.md
  - Look it up:
      - docs/reference.md
      - docs/compatibility.md
      - docs/key-operations.md
      - docs/pkcs11-reference.md
      - docs/data.md
      - docs/performance.md
      - CHANGELOG.md
  - Work on it:
      - CONTRIBUTING.md
      - docs/architecture.md
      - docs/dependencies.md
      - SECURITY.md
