#!/usr/bin/env bash
# Counts how often ten-minute activities start in each official SDK, through deployments and a restart of every node. Takes a quarter
# of an hour, and mostly waits. `--nodes 3` uses a cluster, and `--help` lists the other options.
# LONGHAUL_BIN names the binary (default: this checkout's release build, else its debug build).
set -euo pipefail
tests="$(cd "$(dirname "${BASH_SOURCE[0]}")/../tests" && pwd)"
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$tests/sdk/python:$tests/replay"
exec "$("$tests/sdk/python/venv.sh")" "$tests/long-running/acceptance.py" "$@"
