name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # Tests need the commit of the last release.
          persist-credentials: false
      - uses: actions/setup-go@v5
        with: {go-version: 1.26.x}
      - uses: actions/setup-node@v4
        with: {node-version: 22}
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - name: Give Node.js the name by which the tests look for it
        run: sudo ln -sf "$(command -v node)" /usr/local/bin/nodejs
      - name: Run all checks and tests, as root, so that they can make networks
        run: sudo env "PATH=$PATH" CI=true .ci/run all

  dist:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # make e2e-dist starts the units of the releases.
          persist-credentials: false
      - uses: actions/setup-go@v5
        with: {go-version: 1.26.x}
      - uses: actions/setup-node@v4
        with: {node-version: 22}
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - if: github.ref_type == 'tag'
        run: make dist
      - if: github.ref_type != 'tag'
        run: make dist PLATFORMS=linux/amd64
      - run: sudo apt-get update && sudo apt-get install -y systemd-container
      - run: sudo env "PATH=$PATH" make e2e-dist
      - uses: actions/upload-artifact@v4
        with: {name: dist, path: dist, if-no-files-found: error, retention-days: 7}
