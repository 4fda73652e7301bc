#!/usr/bin/env bash
# Tests the dashboard: unit tests, the build, and flows in Chromium with a fake server and with a real one.
# LONGHAUL_BIN is the binary of the real server. Default: this checkout's release build, else its debug build.
# Arguments are passed to vitest, e.g. `-t "bulk"`. CHROMIUM_PATH is a
# browser that is not on PATH. The last line of the output is "N passed, M failed".
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

./build.sh
# The headless shell needs less CPU time than a whole Chromium.
if [ -z "${CHROMIUM_PATH:-}" ] && ! command -v chromium-headless-shell >/dev/null && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    { apt-get update -qq && apt-get install -y -qq --no-install-recommends chromium-headless-shell; } >&2 || true
fi
if [ -z "${CHROMIUM_PATH:-}" ] && ! command -v chromium-headless-shell chromium chromium-browser google-chrome >/dev/null; then
    echo "SKIPPED: no chromium on PATH; install it or set CHROMIUM_PATH"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
fi

target="${CARGO_TARGET_DIR:-../target}"
if [ -z "${LONGHAUL_BIN:-}" ]; then
    LONGHAUL_BIN="$target/release/longhaul"
    [ -x "$LONGHAUL_BIN" ] || LONGHAUL_BIN="$target/debug/longhaul"
fi
[ -x "$LONGHAUL_BIN" ] || { echo "there is no binary at $LONGHAUL_BIN; build the server, or set LONGHAUL_BIN"; exit 1; }
LONGHAUL_BIN="$(realpath "$LONGHAUL_BIN")"
export LONGHAUL_BIN

results="$(mktemp -d)"
trap 'rm -rf "$results"' EXIT
# With arguments, which select tests, a stage may have none.
[ "$#" -eq 0 ] || set -- --passWithNoTests "$@"
run() { # NAME CONFIG [ARGUMENT...]
    LONGHAUL_TEST_REPORT="$results/$1.json" npx vitest run --config "$2" --reporter=default \
        --reporter=./test/support/report.ts "${@:3}" || touch "$results/$1.failed"
}
run units vite.config.ts "$@"
run flows test/vitest.config.ts "$@"
LONGHAUL_REAL=1 run real test/vitest.config.ts "$@"
node test/support/sum.mjs "$results"/{units,flows,real}
