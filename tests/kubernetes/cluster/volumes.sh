#!/usr/bin/env bash
# Provides disks: gives each claim of the default storage class a directory, as a volume of type `local`. Unlike
# hostPath, this type honours fsGroup, as the disks of clouds do. The directories stay until the cluster ends.
# A claim gets its volume only when the scheduler has chosen a machine for a pod that uses it.
set -uo pipefail
directories="$1"

template='{{.metadata.uid}} {{.metadata.namespace}} {{.metadata.name}} {{.spec.resources.requests.storage}}'
template+=' {{or .spec.volumeName "-"}}'
template+=' {{with .metadata.annotations}}{{or (index . "volume.kubernetes.io/selected-node") ""}}{{end}}{{"\n"}}'
while true; do
    kubectl get persistentvolumeclaims --all-namespaces --watch --output go-template="$template" |
        while read -r uid namespace name size volume machine; do
            [ "$volume" = - ] && [ -n "$machine" ] && [ ! -e "$directories/$uid" ] || continue
            mkdir "$directories/$uid"
            until kubectl apply -f - <<YAML; do
apiVersion: v1
kind: PersistentVolume
metadata: {name: "claim-$uid"}
spec:
  capacity: {storage: $size}
  accessModes: [ReadWriteOnce, ReadWriteMany]
  storageClassName: directories
  persistentVolumeReclaimPolicy: Retain
  claimRef: {namespace: $namespace, name: $name, uid: $uid}
  local: {path: "$directories/$uid"}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [$machine]}]}]}
YAML
                sleep 0.5
            done
        done
    sleep 1
done
