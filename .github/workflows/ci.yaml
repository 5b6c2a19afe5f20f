# To add a check, add it to a job in .ci/run, which contributors can run too.
name: CI

on:
  pull_request:
  push:
    branches: [main]
  workflow_call: # from the release

permissions:
  contents: read

# A push to a pull request cancels its previous run. Every other commit gets its own result.
concurrency:
  group: ci-${{ github.workflow }}-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  # The first answer. This job needs only Go and Redis, like a contributor's "make test".
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
      - run: .ci/run test

  others:
    name: ${{ matrix.job }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        job: [lint, race, e2e, faults, libraries, clients, docs] # the other jobs of .ci/run
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: ./.github/actions/setup
      - run: .ci/run ${{ matrix.job }}

  # The one check that a pull request requires. Without "always()" a failure would skip it, which GitHub counts as a pass.
  passed:
    needs: [test, others]
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - if: needs.test.result != 'success' || needs.others.result != 'success'
        run: exit 1
