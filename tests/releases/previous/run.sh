#!/usr/bin/env bash
# Runs the previous release's own SDK scenarios against the current server, to find changes that break existing programs.
# Arguments name the SDKs (default: all five). LONGHAUL_BIN names the binary (default: this checkout's release build).
# The last line printed is "N passed, M failed, K skipped".
set -euo pipefail
commit=dd2dedfb

# These scenarios test upgrades from older releases rather than a user's program.
python_exceptions=(
    --deselect=scenarios/test_deployments.py::test_no_version_has_drained_while_a_leader_cannot_count_activities
    --deselect=scenarios/test_deployments.py::test_a_quiet_server_counts_its_instances_after_an_upgrade
    '--deselect=scenarios/test_memory.py::test_starts_are_refused_at_every_node_until_workers_have_caught_up[before-the-upgrade-is-finished]'
    --deselect=scenarios/test_rewinding_trees.py::test_during_the_upgrade_a_rewind_that_would_charge_twice_is_refused
    --deselect=scenarios/test_task_queues.py::test_a_cluster_takes_task_queues_after_its_upgrade
    --deselect=scenarios/test_waiting_work.py::test_a_backlog_of_release_0_3_is_indexed_despite_kills
    --ignore=scenarios/test_releases.py
)

here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
root="$(realpath "$here/../../..")"
LONGHAUL_BIN="$(realpath "${LONGHAUL_BIN:-$root/target/release/longhaul}")"
export LONGHAUL_BIN
if [[ "${LONGHAUL_RELEASED_BUILD:-$commit}" != *"$commit"* ]]; then
    echo "$commit is no longer the previous release; update the commit and the exceptions in $here" >&2
    exit 1
fi

scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT
mkdir "$scratch/sources"
git -C "$root" archive "$commit" | tar --extract --directory "$scratch/sources"
cd "$scratch/sources"
git init --quiet
git apply --unidiff-zero --allow-empty "$here/exceptions.patch"

[ $# -gt 0 ] || set -- python javascript java dotnet go
passed=0 failed=0 skipped=0
for sdk in "$@"; do
    arguments=()
    [ "$sdk" != python ] || arguments=("${python_exceptions[@]}")
    status=0
    "tests/sdk/$sdk/run.sh" "${arguments[@]}" 2>&1 | tee "$scratch/log" || status=$?
    counts="$(sed -nE 's/^([0-9]+) passed, ([0-9]+) failed(, ([0-9]+) skipped)?$/\1 \2 \4/p' "$scratch/log" | tail -n 1)"
    read -r sdk_passed sdk_failed sdk_skipped <<<"${counts:-0 1}"
    [ "$status" -eq 0 ] || [ "$sdk_failed" -gt 0 ] || sdk_failed=1
    passed=$((passed + sdk_passed)) failed=$((failed + sdk_failed)) skipped=$((skipped + ${sdk_skipped:-0}))
done
echo "$passed passed, $failed failed, $skipped skipped"
[ "$failed" -eq 0 ]
