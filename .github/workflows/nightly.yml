# The tests that take too long for each push. See docs/internals/releasing.md.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
    - cron: "47 1 * * 6" # the soak, on Saturdays
  workflow_dispatch:

permissions: {}

jobs:
  complete:
    if: github.event.schedule != '47 1 * * 6'
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          fetch-depth: 0 # earlier releases are built from their commits
      - run: .github/runner.sh prepare
      - uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/longhaul
            ~/.cargo/registry
          key: tests-${{ hashFiles('.github/runner.sh') }}-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
          restore-keys: tests-${{ hashFiles('.github/runner.sh') }}-
      - run: .github/runner.sh as-root cargo xtask test --all

  check:
    if: github.event.schedule != '47 1 * * 6'
    strategy:
      fail-fast: false
      matrix:
        part: [msrv, dockerfile]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: .github/runner.sh prepare
      - run: cargo xtask check ${{ matrix.part }}

  nuget-audit:
    if: github.event.schedule != '47 1 * * 6'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: dotnet/audit.sh

  # Without the benchmarks, whose figures mean little on shared machines.
  soak:
    if: github.event.schedule != '17 2 * * *'
    strategy:
      fail-fast: false
      matrix:
        part: [simulation, cluster, long-faults, properties, limiter, chaos, disks, crash, fuzz]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: .github/runner.sh prepare
      - uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/longhaul
            ~/.cargo/registry
          key: tests-${{ hashFiles('.github/runner.sh') }}-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
          restore-keys: tests-${{ hashFiles('.github/runner.sh') }}-
      - if: matrix.part == 'fuzz'
        run: cargo install --locked cargo-fuzz
      - run: .github/runner.sh as-root cargo xtask soak soak-${{ matrix.part }}
      - if: failure()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: soak-${{ matrix.part }}
          include-hidden-files: true
          path: |
            ~/.cache/longhaul/test-target/test-logs
            ~/.cache/longhaul/test-target/chaos-logs
            ~/.cache/longhaul/test-target/fuzz/finds/broken
