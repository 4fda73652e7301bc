#!/usr/bin/env bash
# Writes the data directories and a bucket of a version that is about to be released, and the list of everything that
# programs can use of it. The tests of all later versions read them.
#   LONGHAUL_BIN=target/release/longhaul tests/releases/write.sh 0.5.0
set -euo pipefail
tests="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
version="${1:?which version?}"
LONGHAUL_BIN="$(realpath "${LONGHAUL_BIN:?which binary?}")"
export LONGHAUL_BIN

# The data has stack traces, paths and the name of the host. So it is written from a copy, under another host name.
neutral="$(mktemp --directory /tmp/longhaul-release.XXXXXX)"
trap 'rm -rf "$neutral"' EXIT
mkdir -p "$neutral/tests/sdk" "$neutral/tests/releases"
cp --recursive "$tests/sdk/python" "$neutral/tests/sdk"
cp --recursive "$tests/buckets" "$neutral/tests"
cp "$tests"/releases/*.py "$neutral/tests/releases"
cp "$LONGHAUL_BIN" "$neutral/longhaul"
python="$(LONGHAUL_CACHE="$neutral/cache" "$tests/sdk/python/venv.sh")"
record() {
    LONGHAUL_BIN="$neutral/longhaul" PYTHONPATH=sdk/python:buckets env --chdir "$neutral/tests" \
        unshare --user --map-root-user --uts -- sh -c 'hostname localhost && exec "$@"' sh "$python" -B "$@"
}
record -m support.release_data "releases/$version"
record releases/write_bucket.py "$version"
record releases/write_logs.py "$version"
cp --recursive "$neutral/tests/releases/$version" "$neutral/tests/releases/buckets" "$tests/releases"

cd "$tests/.."
cargo test --locked --package longhaul-server --test suite binary::surface::write -- --ignored
