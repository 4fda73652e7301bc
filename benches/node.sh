#!/usr/bin/env bash
# Measures one node: runs the commands of docs/internals/profiling.md for one node in turn, and writes each report to DIR/<name>.json.
#
#   benches/node.sh DIR [SECONDS]
#
# SECONDS is how long each load is measured, 30 by default. LONGHAUL_BIN is the path of the binary. SCRATCH is a directory
# for the servers' data, on the disk to be measured. Nothing else should run on the machine. The script continues after
# a failure, and lists the failures at its end.
set -uo pipefail

out=${1:?usage: benches/node.sh DIR [SECONDS]}
seconds=${2:-30}
export LONGHAUL_BIN=${LONGHAUL_BIN:-longhaul}
scratch=(${SCRATCH:+--scratch-dir "$SCRATCH"})
mkdir -p "$out"
failed=()
package=(--locked --release --manifest-path "$(dirname "${BASH_SOURCE[0]}")/measure/Cargo.toml")
cargo build "${package[@]}" || exit

# measure NAME ARGUMENT...
measure() {
    local name=$1 program=(cargo run --quiet "${package[@]}" --)
    shift
    [ "$1" != run ] || program=("$LONGHAUL_BIN" bench)
    echo "== $name: $*" >&2
    if ! "${program[@]}" "$@" "${scratch[@]}" --output json >"$out/$name.json"; then
        failed+=("$name")
    fi
}

load=(--spawn --duration "${seconds}s")
measure idle idle
measure hello5-alone run hello5 --concurrency 1 "${load[@]}"
measure hello5 run hello5 --concurrency 256 "${load[@]}"
measure fanout run fanout --width 10000 --orchestrations 1 --worker-slots 256 --spawn
measure entity-signals run entity-signals --concurrency 256 "${load[@]}"
measure entity-signals-open run entity-signals --rate 2000 --concurrency 256 "${load[@]}"
measure entity-calls run entity-calls 5 --concurrency 256 --entities 64 "${load[@]}"
measure restart restart --live 100000
for kind in instances activities timers; do
    measure "waiting-$kind" waiting "$kind"
done
measure sequence sequence --steps 5000 --base-steps 50 --rounds 3
measure counts counts syncs workers backlog
measure stored stored --instances 1000000 --live 100000 --duration "${seconds}s"

if ((${#failed[@]} > 0)); then
    echo "failed: ${failed[*]}" >&2
    exit 1
fi
