#!/usr/bin/env bash
# Measures Longhaul and Restate in turns, on one node and on three, with this disk and with slower syncs.
# usage: run.sh [--rounds N] [--seconds S] [--setups NODES:SYNC_MICROSECONDS,...]
# Needs Linux, Rust, a C compiler, Node.js and Python. LONGHAUL_BIN names the server (default: this checkout's release build).
set -euo pipefail
longhaul="$(realpath "${LONGHAUL_BIN:-$(dirname "${BASH_SOURCE[0]}")/../../target/release/longhaul}")"
[ -x "$longhaul" ] || { echo "$longhaul is missing; build it with 'cargo xtask dev', or set LONGHAUL_BIN" >&2; exit 1; }
cd "$(dirname "${BASH_SOURCE[0]}")"
restate_version=1.8.1
package="@restatedev/restate-server-linux-$(node --print process.arch)"

cargo build --release --locked --target-dir target >&2
cc -O2 -Wall -Wextra -Werror -o target/slow_sync slow_sync.c
npm install --silent --no-audit --no-fund --ignore-scripts --prefix target/restate "$package@$restate_version" >&2

exec ../isolated.sh restate/compare.py --longhaul "$longhaul" --restate "target/restate/node_modules/$package/bin/restate-server" "$@"
