#!/usr/bin/env bash
# Installs each package as docs/start/install.md says, on machines that exist only for this suite, and runs an orchestration with
# the official Python SDK against each of them.
#
# LONGHAUL_BIN names the binary (default: this checkout's release build, else its CI build).
# The last line printed is "N passed, M failed", with ", K skipped" where such machines cannot be started.
set -euo pipefail

READY_WITHIN_S=30
PROGRAM_WITHIN_S=60
STEPS_WITHIN_S=120
# The service stops while an activity runs that takes longer than systemd would wait by itself.
ACTIVITY_S=6
STOP_TIMEOUT_S=2
# Checks that need a machine.
ON_MACHINES=14

root="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)"
here="$root/tests/install"
guide="$root/docs/start/install.md"
scratch="$(mktemp -d)"
machine="$scratch/machine"
packages="$scratch/packages"
passed=0 failed=0

clean_up() {
    [ ! -e "$machine/pid" ] || "$here/machine.sh" down "$machine"
    rm -rf "$scratch"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

# Runs a command and counts it as a check. In a shell of its own, because `set -e` has no effect in conditions.
check() {
    local name="$1" began=$SECONDS status=0
    shift
    set +e
    (set -e; "$@") >"$scratch/log" 2>&1
    status=$?
    set -e
    if [ "$status" -eq 0 ]; then
        echo "ok: $name ($((SECONDS - began)) s)"
        passed=$((passed + 1))
    else
        cat "$scratch/log"
        [ ! -e "$machine/pid" ] || on_machine journalctl --no-pager --quiet --lines 50 --unit longhaul || true
        echo "FAILED $name"
        failed=$((failed + 1))
    fi
}

# === The machine

on_machine() { timeout "$STEPS_WITHIN_S" "$here/machine.sh" run "$machine" "$@"; }

# Starts a machine with the packages in its directory /root/packages.
new_machine() {
    [ ! -e "$machine/pid" ] || "$here/machine.sh" down "$machine"
    "$here/machine.sh" up "$machine"
    tar --create --directory "$scratch" packages | on_machine tar --extract --no-same-owner
    # Otherwise, apt asks before it removes a package, and reads all manual pages of the machine after each change.
    on_machine tee /etc/apt/apt.conf.d/yes <<<'APT::Get::Assume-Yes "true";' >/dev/null
    on_machine rm -f /var/lib/man-db/auto-update
}

# Prints the commands in the `sh` blocks of a section.
commands() {
    python3 - "$root/tests/sdk/python" "$1" "$2" <<'PYTHON'
import sys
from pathlib import Path
sys.path.append(sys.argv[1])
from support.pages import blocks_of, sections_of
commands = [body for _, kind, body in blocks_of(sections_of(Path(sys.argv[2]))[sys.argv[3]]) if kind == "sh"]
if not commands:
    sys.exit(f"{sys.argv[2]}: the section {sys.argv[3]} has no commands")
print("".join(commands))
PYTHON
}

# Runs the commands of a section in a directory of the machine. They run as root, and the machine need not have sudo.
follow() {
    local steps sudo
    steps="$(commands "$1" "$2")"
    sudo='sudo() { if [ "$1" = -u ]; then runuser -u "$2" -- "${@:3}"; else "$@"; fi; }'
    on_machine env --chdir="$3" bash -o pipefail -ec "$sudo; $steps"
}

# Runs the program with the network of the machine. It connects to $endpoint with the API key $key, and trusts $scratch/ca.pem.
program() {
    local endpoint="${endpoint:-http://localhost:8080}"
    IDENTITY_ENDPOINT="${key:+$endpoint/identity/token}" IDENTITY_HEADER="${key:-}" \
        GRPC_DEFAULT_SSL_ROOTS_FILE_PATH="$scratch/ca.pem" REQUESTS_CA_BUNDLE="$scratch/ca.pem" \
        timeout "$PROGRAM_WITHIN_S" "$here/machine.sh" net "$machine" "$python" "$here/program.py" "$endpoint" "$@"
}

# Checks that the program fails with this advice.
program_is_told() { # ADVICE
    local output
    if output="$(program 2>&1)"; then return 1; fi
    echo "$output"
    grep --quiet --fixed-strings "$1" <<<"$output"
}

# Waits for the server, and checks the result of an orchestration.
orchestration_runs() {
    local result
    wait_for "$here/machine.sh" net "$machine" "$LONGHAUL_BIN" probe
    result="$(program)"
    grep --line-regexp 42 <<<"$result"
}

service_pid() { on_machine systemctl show --property MainPID --value longhaul; }

# === Checks

# Runs a check on the binaries in the tarball, the Debian package and the image.
each_packed_binary() { # CHECK
    local dir binary
    dir="$(mktemp -d -p "$scratch")"
    tar --extract --file "$packages"/*.tar.gz --directory "$dir"
    ar p "$packages"/*.deb data.tar.gz | tar --extract --gzip --directory "$dir"
    python3 "$here/image.py" unpack "$packages/longhaul.tar" "$dir"
    for binary in "$dir"/{longhaul-*,usr,root/usr}/bin/longhaul; do
        echo "checking $binary"
        "$1" "$binary"
    done
    rm -rf "$dir"
}

# The prebuilt RocksDB would appear as an absolute path.
bundles_rocksdb() { # BINARY
    local needed
    needed="$(readelf --dynamic "$1" | grep NEEDED)"
    ! grep --extended-regexp '/|rocksdb' <<<"$needed"
}

# This setting makes jemalloc print its statistics at exit.
uses_jemalloc() { # BINARY
    _RJEM_MALLOC_CONF=stats_print:true "$1" --version 2>&1 | grep 'Begin jemalloc statistics'
}

tarball_runs() {
    follow "$guide" "Any distribution" /root/packages &
    orchestration_runs
}

# Follows the instructions in the archive itself.
tarball_is_installed() {
    local unpacked
    on_machine bash -c 'tar -xzf packages/*.tar.gz'
    unpacked="$(on_machine bash -c 'echo /root/longhaul-*/')"
    follow "$root/deploy/package/README.md" Install "$unpacked"
    key="$(on_machine longhaul key create shop --role contributor)" orchestration_runs
    on_machine test -s /usr/local/share/man/man1/longhaul-server.1
}

# Prepares the image as a container engine does, without engine: its files as a read-only root, and new volumes. Afterward,
# `contained` runs a command with its user and environment.
install_image() {
    rm -rf "$scratch/image"
    mkdir "$scratch/image"
    python3 "$here/image.py" unpack "$packages/longhaul.tar" "$scratch/image"
    tar --create --directory "$scratch" image | on_machine tar --extract --numeric-owner
    on_machine bash -ec '
        source image/start
        printf "127.0.0.1%s n%s\n" 1 1 2 2 3 3 >>image/root/etc/hosts
        mount --bind image/root image/root
        for volume in image/root/{data,backups,config}; do
            mount -t tmpfs -o "$(stat --format mode=%a,uid=%u,gid=%g "$volume")" tmpfs "$volume"
        done
        mount -o remount,bind,ro image/root
        contained() {
            exec env --ignore-environment "${environment[@]}" unshare --root=image/root --wd="$directory" \
                --setgid="${user[1]}" --setuid="${user[0]}" "$@"
        }
        declare -f contained >>image/start'
}

in_image() { on_machine bash -ec "source image/start; $1"; }

wait_for() {
    local deadline=$((SECONDS + READY_WITHIN_S))
    until "$@"; do
        [ "$SECONDS" -lt "$deadline" ]
        sleep 0.2
    done
}

image_runs() {
    local status=(curl --silent --output /dev/null --write-out '%{http_code}' http://localhost:8082/api/v1/hubs)
    install_image
    in_image 'contained "${command[@]}"' &
    orchestration_runs
    in_image 'contained "${health[@]}"'
    [ "$("$here/machine.sh" net "$machine" "${status[@]}" --header "Host: longhaul")" = 200 ]
    [ "$("$here/machine.sh" net "$machine" "${status[@]}" --header "Host: rebound.example")" = 403 ]
}

# With another command, port and user. Engines put a user that the image does not know into the group of root.
image_runs_a_shared_server() {
    local key endpoint=https://localhost:9000
    install_image
    on_machine tee --append image/start <<<'user=(1000 0)'
    in_image 'contained longhaul server --port 9000' &
    wait_for in_image 'contained "${health[@]}"'
    key="$(in_image 'contained longhaul key create shop --role contributor')"
    on_machine cat image/root/data/longhaul-data/credentials/ca.pem >"$scratch/ca.pem"
    program | grep --line-regexp 42
    key="" program_is_told "longhaul key create"
    in_image 'contained longhaul backup create /backups'
}

# Runs the commands of the Compose file. The nodes share one network here, so each gets an address of its own.
compose_cluster_runs() {
    local file="$root/deploy/compose-cluster.yaml" key endpoint=https://localhost:8080 start init node
    { read -r start; read -r init; } < <(sed --quiet 's/^ *command: \[\(.*\)\]/\1/p' "$file" | tr --delete ,)
    install_image
    # Compose runs it at every start.
    for _ in first second; do in_image "contained longhaul $init"; done
    for node in 1 2 3; do
        in_image "environment+=(LONGHAUL_CONFIG=$(grep --only-matching "/config/.*/n$node/longhaul.toml" "$file")
                                LONGHAUL_NODE_FILE=/data/n$node.json LONGHAUL_LISTEN__PEERS=127.0.0.1$node:8081)
                  contained longhaul $(sed "s/longhaul-data/n$node/; s/0.0.0.0/127.0.0.1$node/" <<<"$start")" &
    done
    wait_for in_image 'environment+=(LONGHAUL_NODE_FILE=/data/n1.json); contained longhaul cluster wait'
    key="$(in_image 'environment+=(LONGHAUL_NODE_FILE=/data/n1.json); contained longhaul key create shop --role contributor')"
    on_machine cat image/root/config/cluster/n1/ca.pem >"$scratch/ca.pem"
    # The published port.
    on_machine systemd-run --socket-property ListenStream=127.0.0.1:8080 /usr/lib/systemd/systemd-socket-proxyd 127.0.0.12:8080
    program | grep --line-regexp 42
    key="" program_is_told "longhaul key create"
}

deb_is_installed() {
    follow "$guide" "Debian and Ubuntu" /root/packages
    on_machine systemd-analyze verify longhaul.service
    key="$(on_machine cat packages/shop.key)" orchestration_runs
    program_is_told "longhaul key create"
    # Other users of the machine get no key.
    if on_machine runuser -u nobody -- longhaul hub list; then return 1; fi
    on_machine ps -o user= -p "$(service_pid)" | grep --line-regexp longhaul
    on_machine bash -c 'source /usr/share/bash-completion/completions/longhaul; complete -p longhaul'
}

# The package of 0.5 had its configuration as a conffile, and was open to local callers.
upgrade_keeps_access() {
    on_machine bash -ec '
        dpkg-deb --raw-extract packages/longhaul_*.deb old
        sed --in-place "s/^Version: .*/Version: 0.5.0/" old/DEBIAN/control
        mv old/usr/share/longhaul/longhaul.toml old/etc/longhaul/
        echo /etc/longhaul/longhaul.toml >old/DEBIAN/conffiles
        dpkg-deb --build -Znone old old.deb
        dpkg --install old.deb
        apt-get install ./packages/longhaul_*.deb' | grep 'auth.anonymous = "admin"'
    orchestration_runs
    on_machine longhaul config check --config /etc/longhaul/longhaul.toml | grep "is valid"
}

# systemd would kill the server after STOP_TIMEOUT_S, unless the server asks for more time.
stop_waits_for_activities() {
    local activity began=$SECONDS
    on_machine bash -ec "
        mkdir -p /etc/systemd/system/longhaul.service.d
        printf '[Service]\nTimeoutStopSec=$STOP_TIMEOUT_S\n' \
            >/etc/systemd/system/longhaul.service.d/stop.conf
        systemctl daemon-reload
        systemctl restart longhaul"
    # Its client loses the connection when the server has stopped.
    key="$(on_machine cat packages/shop.key)" program "$ACTIVITY_S" >"$scratch/activity" 2>&1 &
    activity=$!
    until grep --quiet started "$scratch/activity"; do
        [ "$((SECONDS - began))" -lt "$READY_WITHIN_S" ]
        sleep 0.1
    done
    began=$SECONDS
    on_machine systemctl stop longhaul
    kill "$activity" || true
    echo "stopped after $((SECONDS - began)) s"
    [ "$((SECONDS - began))" -gt "$((STOP_TIMEOUT_S + 1))" ]
    [ "$(on_machine systemctl show --property Result --value longhaul)" = success ]
    on_machine rm /etc/systemd/system/longhaul.service.d/stop.conf
    on_machine systemctl daemon-reload
    on_machine systemctl start longhaul
}

# An address that is not a loopback one stands for another machine.
other_machines_need_tls() {
    local key
    key="$(on_machine cat packages/shop.key)"
    "$here/machine.sh" net "$machine" ip address add 198.18.0.1/32 dev lo
    "$here/machine.sh" net "$machine" ip route add default dev lo src 198.18.0.1
    follow "$guide" "Configure the service" /root
    on_machine cat ca.pem >"$scratch/ca.pem"
    endpoint=https://198.18.0.1:8080 orchestration_runs
    key="" endpoint=http://198.18.0.1:8080 program_is_told "https://"
    endpoint=http://198.18.0.1:8080 program_is_told "IDENTITY_ENDPOINT: this port needs TLS"
    { on_machine longhaul hub list --endpoint https://198.18.0.1:8080 2>&1 || true; } | grep -- --ca
    orchestration_runs
}

upgrade_keeps_configuration_and_data() {
    local before files
    before="$(service_pid)"
    # The same package with a later version.
    on_machine bash -ec '
        mkdir next
        dpkg-deb --raw-extract packages/longhaul_*.deb next/files
        sed --in-place "s/^Version: .*/Version: 1000/" next/files/DEBIAN/control
        dpkg-deb --build -Znone next/files next/longhaul_1000.deb'
    files="ls -lR /etc/longhaul; sha256sum /etc/longhaul/*; longhaul instance list -o name"
    on_machine bash -ec "$files" >"$scratch/before"
    on_machine apt-get install ./next/longhaul_1000.deb
    [ "$(service_pid)" != "$before" ]
    on_machine longhaul cluster wait
    on_machine bash -ec "$files" >"$scratch/after"
    diff "$scratch/before" "$scratch/after"
}

# With the audit file of the manual, and a bucket on a drive.
writes_outside_its_data() {
    { echo '[auth]'; grep '^audit_file = ' "$root/docs/operate/audit.md"; } | on_machine tee --append /etc/longhaul/longhaul.toml
    on_machine tee --append /etc/longhaul/longhaul.toml <<<$'[backup]\nurl = "file:///mnt/backups/longhaul"'
    follow "$guide" "Allow additional directories" /root
    on_machine longhaul cluster wait
    on_machine longhaul key list
    wait_for on_machine bash -ec 'grep /api/v1/keys /var/log/longhaul/audit.jsonl; test -s /mnt/backups/longhaul/*/cluster.json'
}

node_joins_a_cluster() {
    on_machine longhaul cluster init n1=127.0.0.1 --dir /root/cluster
    follow "$guide" "Join a cluster" /root/cluster
}

# The service is the first of three nodes. Its data is lost, and it is restored onto a new volume.
cluster_is_restored() {
    local page="$root/docs/operate/restoring.md" admin=(--key-file /etc/longhaul/admin.key)
    on_machine longhaul cluster init n1=127.0.0.1 n2=127.0.0.1:8091 n3=127.0.0.1:8101 --dir /root/three
    follow "$page" "Stopping the old cluster" /
    on_machine bash -ec 'cp three/n1/* /etc/longhaul/; systemctl start --no-block longhaul'
    other_nodes_start old
    on_machine longhaul cluster wait "${admin[@]}"
    on_machine longhaul key create shop --role contributor "${admin[@]}" | on_machine tee shop.key >/dev/null
    on_machine longhaul instance start Pay --id payment --key-file shop.key
    follow "$root/docs/operate/backups.md" "On-demand backups" /

    on_machine systemctl stop longhaul-old-n2 longhaul-old-n3
    follow "$page" "Stopping the old cluster" /
    on_machine bash -ec '
        mount -t tmpfs -o "mode=700,uid=$(id -u longhaul),gid=$(id -g longhaul)" tmpfs /var/lib/longhaul
        mkdir -m 700 /var/lib/longhaul/lost+found'
    other_nodes_start new
    follow "$page" Restoring /
    on_machine longhaul cluster status "${admin[@]}" | grep "3 replicas each"
    on_machine longhaul key enable shop
    on_machine systemctl stop longhaul
    on_machine longhaul instance get payment --key-file shop.key --endpoint http://127.0.0.1:8090
    on_machine systemctl stop longhaul-new-n2 longhaul-new-n3
    on_machine umount /var/lib/longhaul
}

# Starts n2 and n3 of that cluster, with new data directories.
other_nodes_start() {
    local node port=8090
    for node in n2 n3; do
        on_machine sed --in-place "s|/etc/longhaul|/root/three/$node|g" "three/$node/longhaul.toml"
        on_machine systemd-run --unit "longhaul-$1-$node" --setenv LONGHAUL_LISTEN__METRICS=off \
            --setenv LONGHAUL_LISTEN__DASHBOARD=off \
            longhaul server --config "/root/three/$node/longhaul.toml" --data "/root/$1-$node" --port "$port"
        port=$((port + 10))
    done
}

# The first x86-64 processor has none of the instructions for checksums and ciphers. The second start reads what the first wrote.
runs_on_the_oldest_processor() {
    local log="$scratch/qemu.log" deadline endpoint server
    for _ in first second; do
        deadline=$((SECONDS + STEPS_WITHIN_S))
        : >"$log"
        timeout "$STEPS_WITHIN_S" qemu-x86_64 -cpu Opteron_G1 "$LONGHAUL_BIN" dev --tls --data "$scratch/qemu" \
            --port 0 --dashboard-port 0 >"$log" &
        server=$!
        until endpoint="$(grep --only-matching --max-count 1 'https://localhost:[0-9]*;' "$log")"; do
            kill -0 "$server"
            [ "$SECONDS" -lt "$deadline" ]
            sleep 0.2
        done
        endpoint="${endpoint%;}"
        "$LONGHAUL_BIN" cluster wait --timeout "${STEPS_WITHIN_S}s" --endpoint "$endpoint" --ca "$scratch/qemu/tls/ca.pem"
        timeout "$PROGRAM_WITHIN_S" "$python" "$here/program.py" "${endpoint/https/http}" | grep --line-regexp 42
        kill "$server"
        wait "$server"
    done
}

package_is_removed() {
    follow "$guide" "Upgrading and uninstalling" /root
    on_machine bash -ec '
        test -z "$(getent passwd longhaul; pgrep -x longhaul)"
        for path in /var/lib/longhaul /var/log/longhaul /etc/longhaul /usr/bin/longhaul; do test ! -e "$path"; done'
}

export PYTHONDONTWRITEBYTECODE=1 DEBIAN_FRONTEND=noninteractive
python="$("$root/tests/sdk/python/venv.sh")"
LONGHAUL_BIN="$("$here/binary.sh")"
cd "$root"
check "packages are written" ${XTASK:-cargo xtask} dist --fast --binary "$LONGHAUL_BIN" --no-nuget --out "$packages"
check "image is written" ${XTASK:-cargo xtask} image --fast --binary "$LONGHAUL_BIN" "$packages/longhaul.tar"
check "image equals that of the Dockerfile" python3 "$here/image.py" compare "$packages/longhaul.tar" "$root"
check "image lists its third-party licenses, versions and sources" python3 "$here/image.py" licenses "$packages/longhaul.tar"
check "packed binaries bundle RocksDB" each_packed_binary bundles_rocksdb
check "packed binaries use jemalloc" each_packed_binary uses_jemalloc
check "checksums match" env --chdir="$packages" sha256sum --check --strict SHA256SUMS
skipped=0
if [ "$(uname -m)" = x86_64 ] && type qemu-x86_64 >/dev/null 2>&1; then
    check "server runs on the oldest processor" runs_on_the_oldest_processor
else
    echo "SKIPPED: this is not an x86-64 with qemu-user"
    skipped=1
fi

if reason="$("$here/machine.sh" check)"; then
    new_machine
    check "archive runs where it is unpacked" tarball_runs
    new_machine
    check "archive is installed below /usr/local" tarball_is_installed
    new_machine
    check "image runs with a read-only root" image_runs
    new_machine
    check "image runs a shared server with any port and user" image_runs_a_shared_server
    new_machine
    check "Compose cluster requires keys, and serves TLS" compose_cluster_runs
    new_machine
    check "upgrade from 0.5 keeps clients' access" upgrade_keeps_access
    new_machine
    check "Debian package runs as a service" deb_is_installed
    check "service stops after running activities" stop_waits_for_activities
    check "service requires TLS from other machines" other_machines_need_tls
    check "upgrade keeps configuration and data" upgrade_keeps_configuration_and_data
    check "service writes its audit file, and a bucket on a drive" writes_outside_its_data
    check "service becomes a node of a cluster" node_joins_a_cluster
    check "cluster of three is restored onto a volume, with its keys" cluster_is_restored
    check "package is removed with its data" package_is_removed
else
    echo "SKIPPED: $reason"
    skipped=$((skipped + ON_MACHINES))
fi
more=""
[ "$skipped" -eq 0 ] || more=", $skipped skipped"
echo "$passed passed, $failed failed$more"
[ "$failed" -eq 0 ]
