#!/usr/bin/env bash
# Starts Longhaul and Azurite, and runs the program on them in turns. `run.sh` fills SCRATCH, and starts this script.
# usage: compare.sh SCRATCH DOTNET ROUNDS SECONDS
set -euo pipefail
scratch=$1 dotnet=$2 rounds=$3 seconds=$4

started=()
stop() {
    [ "${#started[@]}" -eq 0 ] || kill "${started[@]}" 2>/dev/null || true
    wait
}
trap stop EXIT

"${LONGHAUL_BIN:-../../target/release/longhaul}" dev --data "$scratch/data" >"$scratch/longhaul.log" 2>&1 &
longhaul=$!
started+=("$longhaul")
node "$scratch/azurite/node_modules/azurite/dist/src/azurite.js" --silent --skipApiVersionCheck --disableTelemetry \
    --location "$scratch/storage" >"$scratch/azurite.log" 2>&1 &
azurite=$!
started+=("$azurite")
until (: </dev/tcp/127.0.0.1/8080 && : </dev/tcp/127.0.0.1/10002) 2>/dev/null; do
    kill -0 "${started[@]}" || { tail "$scratch"/*.log; exit 1; }
    sleep 0.1
done

for ((round = 0; round < rounds; round++)); do
    for at_once in 1 100; do
        "$dotnet" "$scratch/program/Hello5.dll" longhaul "$at_once" "$seconds" "$longhaul"
        "$dotnet" "$scratch/program/Hello5.dll" azure-storage "$at_once" "$seconds" "$azurite"
    done
done
