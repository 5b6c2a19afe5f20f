# To add a suite, add it to .ci/nightly. Only the tests on Kubernetes stand apart, because they need Docker.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly-${{ github.ref }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: ./.github/actions/setup
      - run: rustup default 1.100 # for redis-rs
      - run: make nightly

      # A failed chaos test saves its history, and a fuzz test its input.
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failures
          path: |
            .cache/_artifacts
            **/testdata/fuzz
          include-hidden-files: true
          if-no-files-found: ignore

  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: ./.github/actions/setup
      - run: make test-kind
