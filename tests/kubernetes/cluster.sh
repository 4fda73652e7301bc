#!/usr/bin/env bash
# A Kubernetes cluster of one node for tests, in namespaces of its own: no pod reaches the network of this machine.
#
#   cluster.sh up                   starts it, and returns when pods can be created
#   cluster.sh load IMAGE.tar...    imports container images
#   cluster.sh run COMMAND...       runs a command on the node, such as kubectl or helm, with the node's network
#   cluster.sh down                 ends it, and removes its files, also after an interrupted run
#
# Needs root. LONGHAUL_KUBERNETES is the directory for its files (default: longhaul-kubernetes in $TMPDIR or /tmp);
# clusters with different directories run side by side. A cluster that was forgotten ends after two hours.
#
# `up` ends with status 77 and the reason on standard error if this machine cannot run Kubernetes, and with
# status 1 if one of the node's mounts fails.
set -euo pipefail

CANNOT_RUN=77
# An exit status of cluster/node.sh.
MOUNT_FAILED=32
READY_WITHIN_S=240
LIFETIME_S=7200
MEMORY_MIB=3000
DISK_MIB=3000
# With less than 5 %, Longhaul reports that its cluster is not healthy.
DISK_PERCENT=6

here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
state="${LONGHAUL_KUBERNETES:-${TMPDIR:-/tmp}/longhaul-kubernetes}"

# Prints the name of the control group that contains all pods of this cluster.
control_group() {
    echo "longhaul-kubernetes-$(cksum <<<"$state" | cut -d' ' -f1)"
}

# Prints the process id of the node's first process, if it runs. Process ids are used again, therefore the namespace
# is compared, too.
first_process() {
    local process namespace
    read -r process namespace 2>/dev/null <"$state/process" || return
    [ "$(readlink "/proc/$process/ns/pid")" = "$namespace" ] && echo "$process"
}

up() {
    local programs node status=0 deadline=$((SECONDS + READY_WITHIN_S))
    check_machine
    programs="$("$here/cluster/programs.sh")" || exit "$CANNOT_RUN"
    down
    mkdir -p "$state"
    "$here/cluster/pause.sh" "$state/pause.tar" || refuse "no static program can be built with cc"
    ln -s "$programs" "$state/programs"
    setsid unshare --mount --pid --net --uts --ipc --fork --kill-child \
        "$here/cluster/node.sh" "$state" "$(control_group)" "$LIFETIME_S" >"$state/node.log" 2>&1 </dev/null &
    node=$!
    until is_ready >"$state/ready.log" 2>&1; do
        if ! kill -0 "$node" 2>/dev/null; then
            wait "$node" || status=$?
            if [ "$status" = "$MOUNT_FAILED" ]; then
                echo "cannot set up the node's mounts: $(cat "$state/node.log")" >&2
                exit 1
            fi
            refuse "the node of Kubernetes does not start: $(tail -n 1 "$state/node.log")"
        elif [ "$SECONDS" -ge "$deadline" ]; then
            tail -n 3 "$state"/log/{kubelet,containerd,proxy}.log "$state/ready.log" >&2
            refuse "no pod ran and reached a Service within $READY_WITHIN_S s"
        fi
        sleep 0.3
    done
    run kubectl --namespace kube-system delete pod probe --wait=false >/dev/null
}

refuse() { # REASON
    echo "$1" >&2
    exit "$CANNOT_RUN"
}

# Succeeds once pods can be created, run, and reach Services by their names.
is_ready() {
    local process
    run kubectl apply --filename "$here/cluster/objects.yaml" &&
        run kubectl get serviceaccount default &&
        run kubectl --namespace kube-system wait --for=condition=Ready pod/probe --timeout=1s &&
        process="$(run ctr --namespace k8s.io tasks list | awk '$3 == "RUNNING" { print $2; exit }')" &&
        run nsenter --target "$process" --net timeout 10 bash -c ': </dev/tcp/kubernetes.default.svc.cluster.local/443'
}

# Returns if this machine may be able to run a node of Kubernetes.
check_machine() {
    local free_memory free_disk disk
    free_memory="$(awk '$1 == "MemAvailable:" { print int($2 / 1024) }' /proc/meminfo)"
    read -r free_disk disk < <(df --output=avail,size --block-size=1M "$(dirname "$state")" | tail -n 1)
    if [ "$(id -u)" != 0 ]; then
        refuse "Kubernetes needs root"
    elif ! unshare --mount --pid --net --uts --ipc --fork --mount-proc true 2>/dev/null; then
        refuse "this machine does not allow namespaces"
    elif [ "$free_memory" -lt "$MEMORY_MIB" ]; then
        refuse "Kubernetes and the nodes need $MEMORY_MIB MiB of memory, and $free_memory MiB are free"
    elif [ "$free_disk" -lt "$DISK_MIB" ] || [ "$((100 * free_disk / disk))" -lt "$DISK_PERCENT" ]; then
        refuse "$free_disk of $disk MiB are free in $(dirname "$state"); the nodes need $DISK_MIB MiB and $DISK_PERCENT %"
    fi
}

run() { # COMMAND...
    local process
    process="$(first_process)" || { echo "no cluster runs in $state; start it with $0 up" >&2; return 1; }
    nsenter --target "$process" --mount --pid --net --uts --ipc -- \
        env --chdir="$PWD" PATH="$state/programs/bin:$state/programs/usr/bin:$PATH" HOME=/run KUBECONFIG=/run/kubernetes/super-admin.conf "$@"
}

load() { # IMAGE.tar...
    local image
    for image in "$@"; do
        run ctr --namespace k8s.io images import "$image"
    done
}

down() {
    local process groups=(/sys/fs/cgroup/*/"$(control_group)" /sys/fs/cgroup/"$(control_group)") deadline=$((SECONDS + 20))
    if process="$(first_process)"; then
        kill -KILL "$process"
    fi
    # Processes of pods end with their namespace, which takes a moment.
    until [ -z "$(find "${groups[@]}" -depth -type d -print -exec rmdir {} \; 2>/dev/null)" ] || [ "$SECONDS" -ge "$deadline" ]; do
        sleep 0.1
    done
    rm -rf "$state"
}

command="${1:-}"
[ $# -eq 0 ] || shift
case "$command" in
up) up ;;
load) load "$@" ;;
run) run "$@" ;;
down) down ;;
*) sed -n '2,/^set/{/^set/d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}" >&2; exit 2 ;;
esac
