#!/usr/bin/env bash
# Adapts a runner that GitHub hosts, with Ubuntu, to the commands of xtask. It refuses other machines, because it deletes software.
#
#   runner.sh rust                 selects the Rust of all workflows
#   runner.sh prepare              also frees disk space, and installs what builds and tests need
#   runner.sh as-root COMMAND...   runs a command as root, which the suites need for namespaces and mounts
set -euo pipefail

# Pinned, because each Rust has further lints, and a warning fails the run.
RUST=1.100.1
# From conda-forge, because the runner's image has older ones. Go downloads the version that go.mod names.
TOOLS=(micromamba=2.9.0 python=3.15 nodejs=26 openjdk=25)
# For RocksDB's bindings, the test of a full disk, programs for other processors, and faults of networks and disks.
PACKAGES=(libclang-dev btrfs-progs qemu-user nftables strace)
# Large parts of the runner's image that no job uses. The builds of the tests need 20 GiB.
UNUSED=(/usr/local/lib/android /usr/local/.ghcup /usr/share/swift /opt/hostedtoolcache/CodeQL)

rust() {
    rustup toolchain install "$RUST" --profile minimal --component clippy,rustfmt --no-self-update
    rustup default "$RUST"
}

prepare() {
    rust
    sudo rm -rf "${UNUSED[@]}"
    sudo apt-get update --quiet
    sudo apt-get install --yes --quiet --no-install-recommends "${PACKAGES[@]}"
    "$CONDA/bin/conda" create --yes --quiet --prefix "$RUNNER_TEMP/micromamba" --override-channels --channel conda-forge \
        "${TOOLS[@]}"
    echo "$RUNNER_TEMP/micromamba/bin" >>"$GITHUB_PATH"
}

# In a user namespace, root has no special rights to the files of other users. So it owns those that the suites write while the
# command runs. The runner's user gets them back, because it saves the cache.
as_root() { # COMMAND...
    local cache="$HOME/.cache/longhaul" status=0
    local written=("$PWD" "$cache" "$HOME/.cargo")
    mkdir -p "${written[@]}"
    sudo chmod o+x "$HOME" "$HOME/.cache"
    sudo chown --recursive root:root "${written[@]}"
    sudo env --ignore-environment PATH="$PATH" HOME=/root LANG=C.UTF-8 CI=true CARGO_INCREMENTAL=0 \
        LONGHAUL_CACHE="$cache" CARGO_HOME="$HOME/.cargo" RUSTUP_HOME="$HOME/.rustup" "$@" || status=$?
    sudo chown --recursive "$(id -u):$(id -g)" "${written[@]}"
    return "$status"
}

if [ "${RUNNER_ENVIRONMENT:-}" != github-hosted ]; then
    echo "this is not a runner that GitHub hosts; use \`cargo xtask setup\`" >&2
    exit 1
fi
case "${1:-}" in
rust) rust ;;
prepare) prepare ;;
as-root) as_root "${@:2}" ;;
*) echo "usage: runner.sh rust | prepare | as-root COMMAND..." >&2; exit 2 ;;
esac
