# The test run for each push and pull request. See docs/internals/releasing.md.
name: CI

on:
  push:
    branches: ["**"]
  pull_request:

permissions: {}

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.ref != 'refs/heads/main' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          fetch-depth: 0 # for the changes since the last complete run, and for earlier releases
      - run: .github/runner.sh prepare
      - id: cache
        uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/longhaul
            ~/.cargo/registry
          key: tests-${{ hashFiles('.github/runner.sh') }}-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
          restore-keys: tests-${{ hashFiles('.github/runner.sh') }}-
      - run: .github/runner.sh as-root .ci/run
      # Also after a failure, so that the next run need not begin with nothing. A cache cannot be replaced, so that one gets a key of its own.
      - if: ${{ !cancelled() && steps.cache.outcome == 'success' && steps.cache.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/longhaul
            ~/.cargo/registry
          key: ${{ steps.cache.outputs.cache-primary-key }}${{ job.status != 'success' && format('-partial-{0}-{1}', github.run_id, github.run_attempt) || '' }}
