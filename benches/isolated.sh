#!/usr/bin/env bash
# Runs a script of this directory in a network with loopback alone, where all ports are free and no server can call home.
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
script="${1:?usage: benches/isolated.sh builds.py|files.py|instructions.py|old_backlog.py|steady.py [--help]}"
PYTHONPATH="$here" exec unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh python3 -B "$here/$script" "${@:2}"
