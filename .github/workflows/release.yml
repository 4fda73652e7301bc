# Publishes the release of a tag. After a failure, run the failed jobs again. See docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

concurrency: release-${{ github.ref }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: .github/runner.sh rust
      - run: cargo xtask release check "$GITHUB_REF_NAME"

  test:
    needs: check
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

  # The jobs that build what is published use no cache, so that no other run can affect their output.
  server:
    needs: check
    strategy:
      matrix:
        part: [amd64, arm64]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: .github/runner.sh prepare
      - run: cargo xtask dist --arch ${{ matrix.part }} --no-nuget --out target/release-files
      - run: cargo xtask image --arch ${{ matrix.part }} target/release-files/images/${{ matrix.part }}.tar
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ matrix.part }}
          path: |
            target/release-files
            !target/release-files/SHA256SUMS
          if-no-files-found: error
          overwrite: true

  libraries:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: .github/runner.sh rust
      - run: cargo xtask release pack target/release-files
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: libraries
          path: target/release-files
          if-no-files-found: error
          overwrite: true

  publish:
    needs: [test, server, libraries]
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # the page of the release
      packages: write # the image and the chart
      id-token: write # trusted publishing on nuget.org
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: .github/runner.sh rust
      # This also compiles xtask, so that no build script sees the credentials.
      - run: env -u ACTIONS_ID_TOKEN_REQUEST_TOKEN cargo xtask release check "$GITHUB_REF_NAME"
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          path: target/release-files
          merge-multiple: true
      # Sign in before the first upload, so that a rejected sign-in cannot leave a partial release. The key is valid for an hour.
      - id: nuget
        uses: NuGet/login@8d196754b4036150537f80ac539e15c2f1028841 # v1.2.0
        with:
          user: ${{ secrets.NUGET_USER }}
      - run: cargo xtask release publish target/release-files
        env:
          GH_TOKEN: ${{ github.token }}
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
          NUGET_API_KEY: ${{ steps.nuget.outputs.NUGET_API_KEY }}

  verify:
    needs: publish
    strategy:
      fail-fast: false
      matrix:
        part: [amd64, arm64, libraries]
    runs-on: ${{ matrix.part == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: .github/runner.sh rust
      - run: cargo xtask release verify ${{ matrix.part }}
        env:
          GH_TOKEN: ${{ github.token }}
