#!/usr/bin/env bash
# Writes the data directories and a bucket of a version that is about to be released, and the list of everything that
# programs can use of it. The tests of all later versions read them.
#   tests/releases/write.sh 0.3.0
# LONGHAUL_BIN names the binary (default: this checkout's release build, else its debug build).
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
version="${1:?which version?}"
cd "$here/../sdk/python"
"$(./venv.sh)" -m support.release_data "$here/$version"
PYTHONPATH=.:../../buckets "$(./venv.sh)" -B "$here/write_bucket.py" "$version"
cd "$here/../.."
cargo test --locked --package longhaul-server --test binary surface::write -- --ignored
