#!/usr/bin/env bash
# Sets up the node's file systems, so that it writes only to STATE or to memory: mounts.sh STATE ADDRESS
# Must run in a new mount namespace. Stops at the first failure, because the node would otherwise write to the host's files.
set -euo pipefail
state="$1" address="$2"

# Replaces a file in /etc with standard input.
replace() { # NAME
    local target
    target="$(readlink -m "/etc/$1")"
    # On Ubuntu, resolv.conf is a symlink into /run, which is now empty. A bind mount needs an existing target.
    if [[ "$target" == /run/* ]]; then
        install -D --mode=644 /dev/null "$target"
    fi
    cat >"/run/$1"
    mount --bind "/run/$1" "$target"
}

mount --make-rprivate /
mount -t proc proc /proc

mkdir -p "$state"/{kubelet,containerd,log/pods,log/containers,volumes}
mount --bind "$state/kubelet" "$state/kubelet"
mount --make-rshared "$state/kubelet"
mount --bind "$state/log" /var/log
mount -t tmpfs -o mode=755 tmpfs /run
if [ ! -d "$state" ]; then
    echo "the node's mounts hide $state; choose a directory outside /run and /var/log" >&2
    exit 1
fi

# Without these options, lookups time out after 10 seconds, which is too short on a busy machine.
printf 'nameserver %s\noptions timeout:15 attempts:4\n' "$address" | replace resolv.conf
printf '127.0.0.1 localhost\n%s node1\n' "$address" | replace hosts
