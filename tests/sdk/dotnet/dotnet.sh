#!/usr/bin/env bash
# Prints the path of a `dotnet` command with an SDK of .NET 10 or newer. Uses the one on PATH if it has such an SDK.
# Otherwise, micromamba installs one from conda-forge on first use (700 MB), into ${LONGHAUL_CACHE:-~/.cache/longhaul}.
# If neither is possible, prints only the reason, on standard error, and fails.
# With --runtime-8, does the same for a command that runs programs for ASP.NET Core 8, as the Functions host is one (170 MB).
set -euo pipefail

if [ "${1:-}" = --runtime-8 ]; then
    wanted="a runtime of ASP.NET Core 8" list=--list-runtimes pattern='^Microsoft\.AspNetCore\.App 8\.'
    packages=(dotnet-aspnetcore=8.0.15)
else
    wanted="an SDK of .NET 10" list=--list-sdks pattern='^[1-9][0-9]+\.'
    packages=(dotnet-sdk=10.0.100 dotnet-aspnetcore=10.0.0)
fi

if dotnet "$list" 2>/dev/null | grep -qE "$pattern"; then
    command -v dotnet
    exit
fi
if ! command -v micromamba >/dev/null; then
    echo "there is neither $wanted nor micromamba to install one" >&2
    exit 1
fi

cache="${LONGHAUL_CACHE:-$HOME/.cache/longhaul}"
key="$(printf '%s\n' "${packages[@]}" | sha256sum | cut -c1-16)"
sdk="$cache/dotnet-$key"

mkdir -p "$cache"
exec 9>"$sdk.lock"
flock 9
if [ ! -e "$sdk/.complete" ]; then
    rm -rf "$sdk"
    micromamba create --yes --quiet --no-rc --prefix "$sdk" --override-channels --channel conda-forge "${packages[@]}" >&2
    touch "$sdk/.complete"
fi
echo "$sdk/lib/dotnet/dotnet"
