#!/usr/bin/env bash
# Prints the absolute path of the server to package: LONGHAUL_BIN, or else this checkout's release or CI build.
# The quick build in target/debug cannot be packaged, because it has no jemalloc and may link a prebuilt RocksDB.
set -euo pipefail
[ -z "${LONGHAUL_BIN:-}" ] || exec realpath --canonicalize-existing "$LONGHAUL_BIN"
target="${CARGO_TARGET_DIR:-$(dirname "${BASH_SOURCE[0]}")/../../target}"
for profile in release ci; do
    [ ! -x "$target/$profile/longhaul" ] || exec realpath "$target/$profile/longhaul"
done
echo "found no server to package; run \`cargo build --release\`, or set LONGHAUL_BIN" >&2
exit 1
