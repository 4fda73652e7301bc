#!/usr/bin/env bash
# Tests cancellation, heartbeats, deployments and restarts with workers in the official SDKs. Arguments go to pytest, e.g. `-k java`.
# LONGHAUL_BIN names the binary (default: this checkout's release build, else its debug build).
# The last line printed is "N passed, M failed", with ", K skipped" if tools or packages of a language are unavailable.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
python="$(../sdk/python/venv.sh)"
# Uses the server process of the Python scenarios, and the builds of the replay tests.
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=../sdk/python:../replay
# Runs more classes at a time than there are cores, because they mostly wait.
exec "$python" -m pytest -c ../sdk/python/pytest.ini --rootdir . -p conftest -n "${LONGHAUL_TEST_JOBS:-4}" --dist loadscope \
    --timeout 1200 "$@" test_*.py
