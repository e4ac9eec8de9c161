# The manual as a site: make site. The tests in tools/manual read the pages and their parts from nav.
site_name: Tandem
site_description: Run work on other machines and stop it reliably.
repo_url: https://github.com/tandem-actors/tandem
edit_uri: edit/main/docs/
site_dir: bin/site
strict: true
use_directory_urls: false # Pages can then be read from a disk. The search needs a server: tools/site/build serve
hooks: [tools/site/links.py]
plugins: [search]
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
theme:
  name: material
  font: false
  features: [navigation.sections, navigation.footer, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: teal}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: teal}
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # As on GitHub.
nav:
  - Start:
      - README.md
      - install.md
      - go.md
      - first-job.md
      - second-machine.md
      - concepts.md
  - Go:
      - go-chat.md
      - go-service.md
      - go-background.md
      - go-deploy.md
      - from-river-asynq.md
      - actors.md
      - go-find.md
      - nurseries.md
      - go-calls.md
      - values.md
  - Guides:
      - functions.md
      - models.md
      - batches.md
      - queue.md
      - background.md
      - retries.md
      - unique.md
      - trees.md
      - chains.md
      - schedules.md
      - new-code.md
      - testing.md
      - django-tests.md
      - failures.md
      - sessions.md
      - agents.md
      - who-stopped-it.md
      - cancel-traces.md
      - registrar.md
  - Clients:
      - python.md
      - python-values.md
      - typescript.md
      - gateway.md
      - gateway-programs.md
      - gateway-runs.md
      - workers.md
  - Operate:
      - machines.md
      - spot.md
      - servers.md
      - recovery.md
      - pools.md
      - deploy.md
      - kubernetes.md
      - kubernetes-servers.md
      - gitops.md
      - history.md
      - postgresql.md
      - security.md
      - job-tokens.md
      - stolen-machine.md
      - nats.md
      - upgrades.md
      - monitoring.md
      - traces.md
      - troubleshooting.md
  - Explanation:
      - how-it-works.md
      - guarantees.md
      - scheduling.md
      - performance.md
      - comparison.md
  - Reference:
      - commands.md
      - settings.md
      - errors.md
      - limits.md
      - metrics.md
      - logs.md
      - Python API: python-api.md
      - TypeScript API: typescript-api.md
