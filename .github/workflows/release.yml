# Runs .ci/release for a tag, and attaches the archives to a draft release.
name: Release

on:
  push:
    tags: ["*"] # doesn't match the tags of nested modules, which have a slash

permissions:
  contents: write

jobs:
  archives:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # go build derives the version from the tags
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - run: bash .ci/release dist
      - name: Run the demo from the Linux archive
        run: |
          tar -x -f dist/anywriter-linux-amd64.tar.gz -C "$RUNNER_TEMP"
          "$RUNNER_TEMP/anywriter-linux-amd64/anywriter" demo --duration 10s --plain --seed 1
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
