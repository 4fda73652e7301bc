#!/usr/bin/env bash
# Measures the CPU time of a worker for a `hello5`: written with the crate `longhaul`, and in turns with the lower level,
# `longhaul-client`, which `longhaul bench` uses. Each worker has one thread.
# usage: rust-worker.sh [ROUNDS]
# Build both first: cargo build --release -p longhaul-server; cargo build --release -p longhaul --example bench_worker
set -euo pipefail
rounds="${1:-5}"
release="${CARGO_TARGET_DIR:-$(dirname "${BASH_SOURCE[0]}")/../target}/release"
longhaul="$release/longhaul"
port="${PORT:-8080}"
endpoint="http://127.0.0.1:$port"

scratch="$(mktemp -d)"
trap 'jobs -p | xargs --no-run-if-empty kill; wait; rm -rf "$scratch"' EXIT

"$longhaul" dev --data "$scratch/data" --port "$port" --dashboard-port 0 >"$scratch/log" 2>&1 &
until (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do
    kill -0 $! || { cat "$scratch/log"; exit 1; }
    sleep 0.1
done

# cpu_ns PID
cpu_ns() {
    awk '{ sum += $1 } END { printf "%.0f", sum }' "/proc/$1"/task/*/schedstat
}

# load AT_ONCE ORCHESTRATIONS
load() {
    "$longhaul" bench run hello5 --endpoint "$endpoint" --no-worker --concurrency "$1" --orchestrations "$2" \
        --unit-duration 0s >"$scratch/load" 2>&1 || { cat "$scratch/load"; exit 1; }
}

# measure NAME AT_ONCE ORCHESTRATIONS COMMAND...
measure() {
    local name=$1 at_once=$2 count=$3
    shift 3
    "$@" >>"$scratch/log" 2>&1 &
    local worker=$! before
    load "$at_once" $((count / 10))
    before="$(cpu_ns "$worker")"
    load "$at_once" "$count"
    printf '%-16s %3d in flight: %5d µs\n' "$name" "$at_once" $((($(cpu_ns "$worker") - before) / count / 1000))
    kill "$worker"
    wait "$worker" || true
}

for ((round = 0; round < rounds; round++)); do
    for at_once in 1 256; do
        count=$((at_once == 1 ? 400 : 4000))
        measure longhaul-client "$at_once" "$count" \
            "$longhaul" bench run hello5 --endpoint "$endpoint" --worker-only --worker-slots 256 --threads 1
        measure longhaul "$at_once" "$count" env TOKIO_WORKER_THREADS=1 "$release/examples/bench_worker" "$endpoint"
    done
done
