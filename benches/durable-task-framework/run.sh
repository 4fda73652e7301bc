#!/usr/bin/env bash
# Measures `hello5` with the Durable Task Framework on Longhaul, and in turns on Azure Storage with its emulator, Azurite.
# usage: run.sh [ROUNDS] [SECONDS]
# Needs Linux, .NET 10 and Node.js. LONGHAUL_BIN names the server (default: this checkout's release build).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
rounds="${1:-3}" seconds="${2:-10}"
azurite_version=3.37.0

scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT

export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1
dotnet="$(../../tests/sdk/dotnet/dotnet.sh)"
"$dotnet" build --configuration Release --verbosity quiet --output "$scratch/program" >&2
npm install --silent --no-audit --no-fund --prefix "$scratch/azurite" "azurite@$azurite_version" >&2

# In a network with loopback alone, the ports are free and no program reaches a cloud.
unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh ./compare.sh "$scratch" "$dotnet" "$rounds" "$seconds"
