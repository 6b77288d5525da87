# Runs .ci/run for each change, and .ci/run --long each night.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

jobs:
  # A job may take six hours, so at night each stage gets a job of its own.
  plan:
    runs-on: ubuntu-latest
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        shell: bash
        run: bash .ci/run --list | jq -R -n -r '"stages=\([inputs])"' >>"$GITHUB_OUTPUT"

  run:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(github.event_name == 'schedule' && needs.plan.outputs.stages || '["all"]') }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ matrix.stage == 'all' && 90 || 360 }}
    container:
      image: golang:1.27-bookworm # Debian 12 has PostgreSQL 15, and the script installs it as root
      options: --init --shm-size=2g # init reaps the children of killed servers
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the stage modules needs earlier commits
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: bash .ci/run ${{ matrix.stage != 'all' && format('--long {0}', matrix.stage) || '' }}
