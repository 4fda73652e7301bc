#!/usr/bin/env bash
# Tests continuous backup, restore, standby and recovery with real nodes, SeaweedFS for S3 and Azurite for Azure.
# Arguments go to pytest, e.g. `-k standby` or `-n 0`. `run.sh measure [ROW...]` runs measure.py instead.
# LONGHAUL_BIN names the binary (default: this checkout's release build, else its debug build).
# The last line printed is "N passed, M failed", with ", K skipped" if a store cannot be had.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

# In a network that has only loopback, no program reaches a cloud or its metadata address.
isolated=(unshare --user --map-root-user --net --mount --)
if ! "${isolated[@]}" true; then
    echo "SKIPPED: this machine does not allow network namespaces"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
fi

python="$(../sdk/python/venv.sh)"
# The program of the package `seaweedfs` is called `weed`.
if WEED="$(type -P weed || ../conda-program.sh seaweedfs 4.18)"; then
    export WEED="${WEED%/*}/weed"
fi
if type node npm >/dev/null; then
    AZURITE="$(../sdk/javascript/modules.sh .)/node_modules/.bin/azurite-blob"
    export AZURITE
fi

# The tests have their own keys, settings and servers.
for name in $(compgen -e); do
    case "${name^^}" in
    AWS_* | AZURE_* | GOOGLE_* | GCE_* | *_PROXY | LONGHAUL_*__* | LONGHAUL_CONFIG | LONGHAUL_CONTEXT | LONGHAUL_ENDPOINT | LONGHAUL_KEY*)
        unset "$name"
        ;;
    esac
done

# Uses the support code of the Python scenarios, and the network setup of the sign-in tests.
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=../sdk/python:../sdk/identity
if [ "${1:-}" = measure ]; then
    exec "${isolated[@]}" "$python" measure.py "${@:2}"
fi
# The tests of a file share their stores and buckets. They mostly wait, so there are more processes than cores.
exec "${isolated[@]}" "$python" -m pytest -c ../sdk/python/pytest.ini --rootdir . -p conftest -p bucket_fixtures \
    -o testpaths=. -o tmp_path_retention_policy=failed --timeout 300 -n "${LONGHAUL_TEST_JOBS:-3}" --dist loadfile "$@"
