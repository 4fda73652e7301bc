#!/usr/bin/env bash
# Packs the NuGet packages, and runs scenarios that use them against a real server. The scenarios are built outside the
# checkout, as the programs of users are.
# The first argument can name one of the projects here. The others go to the runner of xUnit.net:
#   ./run.sh Framework -method '*timer*'
# LONGHAUL_BIN names the binary (default: this checkout's release build, else its debug build).
# Functions runs on .NET 8, as the Functions host does, and Framework on .NET 10. With LONGHAUL_ASSEMBLIES=net8.0, Framework
# uses the assemblies that programs for .NET 8 get.
# The last line printed is "N passed, M failed", with ", K skipped" if the SDK, its packages or a feature of this machine
# are unavailable.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
repository="$(cd ../.. && pwd)"

skip() {
    echo "SKIPPED: $1"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
}

projects=(Framework Functions)
if [ -n "${1:-}" ] && [ -e "$1/$1.csproj" ]; then
    projects=("$1")
    shift
fi

export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1
# Prevents the compiler from leaving a process behind.
export MSBUILDDISABLENODEREUSE=1 UseSharedCompilation=false
dotnet="$(../sdk/dotnet/dotnet.sh)" || skip "there is no SDK of .NET 10, and none could be installed"

target="${CARGO_TARGET_DIR:-$repository/target}"
for binary in "$target/debug/longhaul" "$target/release/longhaul"; do
    [ ! -x "$binary" ] || built="$binary"
done
LONGHAUL_BIN="$(realpath "${LONGHAUL_BIN:-${built:?build the server, or set LONGHAUL_BIN}}")"

scratch="$(mktemp -d)"
# Newer than every release, and used by this run alone: NuGet keeps packages by their version.
now="$(date +%s)"
version="9999.$((now / 50000)).$((now % 50000)).$(($$ % 50000))"
cache="$("$dotnet" nuget locals global-packages --list | sed 's/^global-packages: //')"
cleanup() {
    rm -rf "$scratch" "${cache:?}"/longhaul.*/"$version"
}
trap cleanup EXIT

# Runs a command that builds something. If it fails, the run ends with the command's output.
build() {
    "$@" >"$scratch/log" 2>&1 && return
    cat "$scratch/log"
    # NuGet's code for an unavailable package source.
    if grep -q NU1301 "$scratch/log"; then
        skip "the package source cannot be reached"
    fi
    echo "0 passed, 1 failed"
    exit 1
}

# NuGet and MSBuild take these from the environment, also in the programs that the scenarios build.
export LONGHAUL_BIN LonghaulVersion="$version" RestoreAdditionalProjectSources="$scratch/packages"
build "$repository/dotnet/pack.sh" "$scratch/packages" "$version"
mkdir -p "$scratch/tests/sdk/dotnet"
cp -r ../sdk/dotnet/Support "$scratch/tests/sdk/dotnet"
mkdir "$scratch/tests/dotnet"
cp -r ./*.props ./*.targets Support "$scratch/tests/dotnet"

# Azure's identity library looks for the metadata service of a cloud. So the scenarios run in a network that has only
# loopback.
isolated=(unshare --user --map-root-user --net -- sh -c 'ip link set lo up && exec "$@"' sh)
if "${isolated[@]}" true 2>/dev/null; then
    export LONGHAUL_ONLY_LOOPBACK=1
else
    isolated=()
fi

passed=0 failed=0 skipped=0
for project in "${projects[@]}"; do
    runtime="$dotnet"
    if [ "$project" = Functions ] && ! runtime="$(../sdk/dotnet/dotnet.sh --runtime-8)"; then
        echo "SKIPPED: there is no runtime of ASP.NET Core 8 for the scenarios of Functions, and none could be installed"
        skipped=$((skipped + 1))
        continue
    fi
    if [ "$project" = Functions ]; then
        for language in python node java; do
            if library="$(Functions/Languages/library.sh "$language")"; then
                export "LONGHAUL_LIBRARY_${language^^}=$library"
            else
                echo "SKIPPED: the library of Durable Functions for $language could not be installed"
            fi
        done
    fi
    copy="$scratch/tests/dotnet/$project"
    mkdir "$copy"
    tar --exclude=./bin --exclude=./obj -C "$project" -c . | tar -C "$copy" -x
    build "$dotnet" build "$copy" --configuration Release --verbosity quiet --output "$copy/out"
    [ -z "${LONGHAUL_ASSEMBLIES:-}" ] || cp "$cache"/longhaul.*/"$version/lib/$LONGHAUL_ASSEMBLIES"/*.dll "$copy/out"
    status=0
    # Runs more scenarios at a time than there are cores, because they mostly wait.
    "${isolated[@]}" "$runtime" "$copy/out/$project.dll" \
        -noColor -parallelMode all -maxThreads "${LONGHAUL_TEST_JOBS:-8}" "$@" 2>&1 | tee "$scratch/log" || status=$?
    # The last line of the runner: "Total: 9, Errors: 0, Failed: 1, Skipped: 2, Not Run: 0, Time: 3.210s".
    count() {
        local number
        number="$(sed -nE "s/.* $1: ([0-9]+),.*/\\1/p" "$scratch/log" | tail -n 1)"
        echo "${number:-0}"
    }
    failures=$(($(count Errors) + $(count Failed)))
    passed=$((passed + $(count Total) - failures - $(count Skipped) - $(count 'Not Run')))
    skipped=$((skipped + $(count Skipped) + $(count 'Not Run')))
    # A run that was aborted has failed without naming a scenario.
    [ "$status" -eq 0 ] || [ "$failures" -gt 0 ] || failures=1
    [ "$#" -gt 0 ] || [ "$(count Total)" -gt 0 ] || failures=1
    failed=$((failed + failures))
done

# A package must not be packed if NuGet has replaced a version that its source lacks with a newer one.
if [ "$#" -eq 0 ] && [[ " ${projects[*]} " = *" Functions "* ]]; then
    mkdir "$scratch/lacking"
    cp "$repository"/dotnet/Directory.Build.* "$repository"/dotnet/DurableTask/{README.md,*.csproj} "$scratch/lacking"
    sed -i -E 's/("Azure.Identity" Version="[^"]*)/\1-lacking/' "$scratch"/lacking/*.csproj
    if ! "$dotnet" pack "$scratch/lacking" --verbosity quiet >"$scratch/log" 2>&1 &&
        grep -q 'Azure.Identity was not restored in the declared version' "$scratch/log"; then
        passed=$((passed + 1))
    else
        cat "$scratch/log"
        echo "FAILED: packing did not refuse another version of Azure.Identity than the declared one"
        failed=$((failed + 1))
    fi
fi

# The program in the README of a package uses the package, too.
if [ "$#" -eq 0 ] && [[ " ${projects[*]} " = *" Framework "* ]]; then
    if ! ../quickstart/run.sh dotnet/DurableTask/README.md | tee "$scratch/log"; then
        failed=$((failed + 1))
    elif tail -n 1 "$scratch/log" | grep -q skipped; then
        skipped=$((skipped + 1))
    else
        passed=$((passed + 1))
    fi
fi

summary="$passed passed, $failed failed"
[ "$skipped" -eq 0 ] || summary+=", $skipped skipped"
echo "$summary"
[ "$failed" -eq 0 ]
