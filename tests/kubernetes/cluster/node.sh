#!/usr/bin/env bash
# The first process of a node: starts all of Kubernetes. When it ends, everything ends that it has started.
# Called by ../cluster.sh in new namespaces, with the directory for files, the control group for pods, and the lifetime.
set -uo pipefail
state="$1" control_group="$2" lifetime_s="$3"
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
programs="$(readlink -f "$state/programs")"
PATH="$programs/bin:$programs/usr/bin:$programs/usr/sbin:$PATH"

ADDRESS=10.88.0.1
PODS=10.88.0.0/20
FIRST_POD=10.88.4.1
SERVICES=10.88.32.0/20
API_PORT=20443
# Tells ../cluster.sh to report a failure instead of a skip.
MOUNT_FAILED=32

# /proc still shows the processes of the machine, with this one's id there.
read -r process _ </proc/self/stat
echo "$process $(readlink "/proc/$process/ns/pid")" >"$state/process"
"$here/mounts.sh" "$state" "$ADDRESS" || exit "$MOUNT_FAILED"

mkdir -p /run/kubernetes/pki /run/cni
for hierarchy in /sys/fs/cgroup/*/cgroup.procs /sys/fs/cgroup/cgroup.procs; do
    [ ! -e "$hierarchy" ] || mkdir -p "${hierarchy%/*}/$control_group" || exit
done

hostname node1 || exit
ip link set lo up || exit
ip link add node0 type bridge || exit
ip address add "$ADDRESS/20" dev node0 || exit
ip link set node0 up || exit
# Services are found by a route. It leads nowhere.
ip route add default dev node0 || exit
sysctl -qw net.ipv4.ip_forward=1 || exit

# Starts a part of Kubernetes, again and again: on a busy machine, some of them give up waiting for others.
start() { # NAME COMMAND...
    local name="$1"
    shift
    while true; do
        "$@"
        sleep 1
    done >"$state/log/$name.log" 2>&1 &
}

cat >/run/kubernetes/kubeadm.yaml <<YAML
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $ADDRESS, bindPort: $API_PORT}
nodeRegistration: {name: node1}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version --output short)
certificatesDir: /run/kubernetes/pki
controlPlaneEndpoint: "$ADDRESS:$API_PORT"
networking: {serviceSubnet: $SERVICES}
etcd: {external: {endpoints: ["http://127.0.0.1:20401"]}}
YAML
kubeadm init phase certs all --config /run/kubernetes/kubeadm.yaml
for client in super-admin controller-manager scheduler kubelet; do
    kubeadm init phase kubeconfig "$client" --config /run/kubernetes/kubeadm.yaml --kubeconfig-dir /run/kubernetes
done

pki=/run/kubernetes/pki
start etcd etcd --data-dir /run/etcd \
    --listen-client-urls http://127.0.0.1:20401 --advertise-client-urls http://127.0.0.1:20401 \
    --listen-peer-urls http://127.0.0.1:20402 --initial-advertise-peer-urls http://127.0.0.1:20402 \
    --initial-cluster default=http://127.0.0.1:20402
start api-server kube-apiserver --etcd-servers http://127.0.0.1:20401 \
    --secure-port "$API_PORT" --advertise-address "$ADDRESS" --authorization-mode Node,RBAC \
    --client-ca-file $pki/ca.crt --tls-cert-file $pki/apiserver.crt --tls-private-key-file $pki/apiserver.key \
    --service-cluster-ip-range "$SERVICES" --kubelet-preferred-address-types InternalIP \
    --kubelet-client-certificate $pki/apiserver-kubelet-client.crt --kubelet-client-key $pki/apiserver-kubelet-client.key \
    --service-account-issuer https://kubernetes.default.svc.cluster.local \
    --service-account-key-file $pki/sa.pub --service-account-signing-key-file $pki/sa.key \
    --requestheader-client-ca-file $pki/front-proxy-ca.crt --requestheader-username-headers X-Remote-User \
    --requestheader-group-headers X-Remote-Group --requestheader-extra-headers-prefix X-Remote-Extra- \
    --proxy-client-cert-file $pki/front-proxy-client.crt --proxy-client-key-file $pki/front-proxy-client.key \
    --feature-gates MutatingAdmissionPolicy=true --runtime-config admissionregistration.k8s.io/v1beta1=true
start controllers kube-controller-manager --kubeconfig /run/kubernetes/controller-manager.conf --leader-elect=false \
    --secure-port 20457 --use-service-account-credentials --root-ca-file $pki/ca.crt \
    --service-account-private-key-file $pki/sa.key --horizontal-pod-autoscaler-sync-period 3s
start scheduler kube-scheduler --kubeconfig /run/kubernetes/scheduler.conf --leader-elect=false --secure-port 20459

cat >/run/cni/pods.conflist <<JSON
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "node0", "hairpinMode": true, "ipam": {
    "type": "host-local", "ranges": [[{"subnet": "$PODS", "rangeStart": "$FIRST_POD", "gateway": "$ADDRESS"}]],
    "routes": [{"dst": "0.0.0.0/0"}]}}]}
JSON
# The settings about the out-of-memory score are for containers that may not lower it.
cat >/run/containerd.toml <<TOML
version = 2
root = "$state/containerd"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  restrict_oom_score_adj = true
  disable_apparmor = true
  cni = { bin_dir = "$programs/lib/cni", conf_dir = "/run/cni" }
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    options = { BinaryName = "$programs/bin/runc" }
TOML
start containerd containerd --config /run/containerd.toml
for ((attempt = 0; attempt < 100; attempt++)); do
    ! ctr version >/dev/null 2>&1 || break
    sleep 0.1
done
ctr --namespace k8s.io images import "$state/pause.tar"

cat >/run/kubernetes/kubelet.yaml <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {x509: {clientCAFile: $pki/ca.crt}}
authorization: {webhook: {cacheUnauthorizedTTL: 1s}}
cgroupDriver: cgroupfs
cgroupRoot: /$control_group
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
localStorageCapacityIsolation: false
evictionHard: {memory.available: 100Mi}
# Images that no pod uses at the moment stay, even if the disk is nearly full.
imageGCHighThresholdPercent: 100
clusterDNS: [$ADDRESS]
clusterDomain: cluster.local
resolvConf: ""
port: 20450
healthzPort: 20451
volumePluginDir: /run/kubernetes/volume-plugins
podLogsDir: $state/log/pods
YAML
start kubelet kubelet --config /run/kubernetes/kubelet.yaml --kubeconfig /run/kubernetes/kubelet.conf \
    --root-dir "$state/kubelet" --node-ip "$ADDRESS" --hostname-override node1

cat >/run/kubernetes/Corefile <<COREFILE
.:53 {
  bind $ADDRESS
  kubernetes cluster.local {
    kubeconfig /run/kubernetes/super-admin.conf
    ttl 2
  }
}
COREFILE
start dns coredns -conf /run/kubernetes/Corefile

cat >/run/kubernetes/proxy.yaml <<YAML
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
clientConnection: {kubeconfig: /run/kubernetes/super-admin.conf}
conntrack: {maxPerCore: 0}
# Replies return through the node and not directly over the bridge, where the kernel may not translate their addresses.
nftables: {masqueradeAll: true}
YAML
# nft and conntrack were unpacked together with their libraries.
start proxy env LD_LIBRARY_PATH="$(find "$programs/usr/lib" -maxdepth 1 -name '*-linux-gnu' 2>/dev/null)" \
    kube-proxy --config /run/kubernetes/proxy.yaml --hostname-override node1

start volumes env KUBECONFIG=/run/kubernetes/super-admin.conf "$here/volumes.sh" "$state/volumes"
sleep "$lifetime_s"
