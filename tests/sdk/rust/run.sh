#!/usr/bin/env bash
# Packages the SDK for Rust, and uses it from a project outside the checkout. Arguments go to pytest, e.g. `-k dotnet`.
# LONGHAUL_BIN names the binary (default: this checkout's release build, else its debug build).
# The last line printed is "N passed, M failed", with ", K skipped" if .NET cannot be had.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
python="$(../python/venv.sh)"
# Uses the fixtures and the server process of the Python scenarios.
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=../python
exec "$python" -m pytest -c ../python/pytest.ini -p conftest -n 0 --timeout 900 "$@" test_package.py
