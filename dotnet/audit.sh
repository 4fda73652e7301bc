#!/usr/bin/env bash
# Fails if a .NET project depends on a package with a known vulnerability: audit.sh [PROJECT...]
# By default, it checks every project in the repository. Regular builds only warn, so a new advisory cannot block a release.
set -euo pipefail
root="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
projects=("$@")
if [ $# -eq 0 ]; then
    cd "$root"
    tracked="$(git ls-files --error-unmatch '*.csproj')"
    mapfile -t projects <<<"$tracked"
fi

export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 MSBUILDDISABLENODEREUSE=1
dotnet="$("$root/tests/sdk/dotnet/dotnet.sh")"
build="$(mktemp -d)"
trap 'rm -rf "$build"' EXIT

status=0
for project in "${projects[@]}"; do
    echo "auditing $project"
    # Command-line properties override the project's, so this removes the exemption for NU1901 to NU1904.
    "$dotnet" restore "$project" --artifacts-path "$build" --verbosity quiet \
        -p:NuGetAudit=true -p:TreatWarningsAsErrors=true -p:WarningsNotAsErrors=NU1603 || status=1
done
exit "$status"
