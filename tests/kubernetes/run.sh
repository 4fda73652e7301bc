#!/usr/bin/env bash
# Installs the chart in a real Kubernetes, and changes, damages and restores the installation while programs use it.
# Arguments go to pytest, e.g. `-k setting`.
#
# LONGHAUL_BIN names the binary (default: this checkout's release build, else its CI build).
# LONGHAUL_RELEASED_BUILD names the archive of the previous release, for the tests of upgrades; see tests/releases/README.md.
# LONGHAUL_KUBERNETES is the directory of a cluster that `cluster.sh up` has started. It is used and left running.
# The last line printed is "N passed, M failed", or "0 passed, 0 failed, 1 skipped" if Kubernetes cannot run here.
set -euo pipefail
LONGHAUL_BIN="$("$(dirname "${BASH_SOURCE[0]}")/../install/binary.sh")"
export LONGHAUL_BIN
cd "$(dirname "${BASH_SOURCE[0]}")"
root="$(cd ../.. && pwd)"
python="$(../sdk/python/venv.sh)"
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$root/tests/sdk/python:$PWD"
scratch="$(mktemp -d)"
own_cluster="" tests=""

clean_up() {
    # A second signal must not end this.
    trap '' INT TERM
    [ -z "$tests" ] || kill "$tests" 2>/dev/null || true
    [ -z "$own_cluster" ] || ./cluster.sh down
    rm -rf "$scratch"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

if [ -z "${LONGHAUL_KUBERNETES:-}" ]; then
    export LONGHAUL_KUBERNETES="$scratch/cluster"
    own_cluster=yes status=0
    ./cluster.sh up 2>"$scratch/errors" || status=$?
    cat "$scratch/errors" >&2
    if [ "$status" = 77 ]; then
        echo "SKIPPED: $(tail -n 1 "$scratch/errors")"
        echo "0 passed, 0 failed, 1 skipped"
        exit 0
    elif [ "$status" != 0 ]; then
        echo "0 passed, 1 failed"
        exit 1
    fi
fi

image() { # BINARY [OPTION...]
    (cd "$root" && ${XTASK:-cargo xtask} image --fast --binary "$@" "$scratch/image.tar")
    ./cluster.sh load "$scratch/image.tar"
}
image "$LONGHAUL_BIN"
# The previous release gets the image that its chart names.
if [ -n "${LONGHAUL_RELEASED_BUILD:-}" ]; then
    tar --extract --file "$LONGHAUL_RELEASED_BUILD" --directory "$scratch" longhaul
    image "$scratch/longhaul" --name "longhaul:$("$scratch/longhaul" --version | cut -d' ' -f2)"
fi
# In the background, because a signal would otherwise wait for the end of the tests.
# Each file has a process of its own, because the tests mostly wait.
./cluster.sh run "$python" -m pytest -c ../sdk/python/pytest.ini -p conftest -p namespaces \
    --rootdir . -n 6 --dist loadfile --timeout 900 "$@" test_*.py &
tests=$!
wait "$tests"
