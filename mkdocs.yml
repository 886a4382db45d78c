# `make site` builds the manual with this. The site loads nothing from other hosts.
site_name: Tidemark
site_dir: target/site
use_directory_urls: false
hooks: [scripts/release/site_hooks.py]

theme:
  name: mkdocs
  # It would come from another host.
  highlightjs: false

extra_css: [site.css]

markdown_extensions:
  - pymdownx.highlight: { noclasses: true }
  - pymdownx.superfences
  - pymdownx.tabbed: { alternate_style: true }
  - toc:
      permalink: true
      # The anchors of GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

not_in_nav: |
  /adr/0*
  /repository/

nav:
  - Manual: README.md
  - Start:
      - getting-started.md
      - guides/tutorial.md
      - guides/tutorial-typescript.md
      - glossary.md
  - Concepts:
      - concepts/why-tidemark.md
      - concepts/modelling.md
      - concepts/guarantees.md
  - Guides:
      - guides/conditional-appends.md
      - guides/event-sourcing.md
      - guides/projections.md
      - guides/event-types.md
      - guides/schemas.md
      - guides/subscriptions.md
      - guides/consumer-groups.md
      - guides/scheduled-events.md
      - guides/process-managers.md
      - guides/webhooks.md
      - guides/nats.md
      - guides/importing.md
      - guides/analytics.md
      - guides/orisun.md
      - guides/embedding.md
  - Operations:
      - operations/deployment.md
      - operations/platforms.md
      - operations/kubernetes.md
      - operations/operations.md
      - operations/tracing.md
      - operations/security.md
      - operations/certificates.md
      - operations/reverse-proxy.md
      - operations/console.md
      - operations/members.md
      - operations/networks.md
      - operations/upgrades.md
      - operations/backups.md
      - operations/archive.md
      - operations/disaster-recovery.md
      - operations/retention.md
      - operations/erasure.md
      - operations/data-directory.md
      - operations/troubleshooting.md
  - Reference:
      - reference/queries.md
      - reference/clients.md
      - reference/types.md
      - reference/models.md
      - reference/schemas.md
      - reference/input-files.md
      - reference/relays.md
      - reference/retention.md
      - reference/erasure.md
      - reference/archive.md
      - reference/http.md
      - reference/wire-protocol.md
      - reference/command-line.md
      - reference/commands.md
      - reference/configuration.md
      - reference/metrics.md
      - benchmarks.md
  - Internals:
      - architecture.md
      - internals/write-path.md
      - internals/reads.md
      - internals/time.md
      - internals/leases.md
      - internals/consumer-groups.md
      - internals/replication.md
      - internals/archive.md
      - internals/cpu-profile.md
      - internals/on-disk-format.md
      - internals/testing.md
      - internals/nemeses.md
      - internals/histories.md
      - internals/client-folders.md
      - adr/README.md
