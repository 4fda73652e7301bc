# Values of the Longhaul chart. Without any, three nodes form a cluster that survives the loss of one of them.
# docs/operate/kubernetes.md describes how to use, change and upgrade it.

# Number of nodes: 1, or 3 and more. Two nodes would stop when either of them does, so they survive less than one.
replicaCount: 3

# Number of partitions of a new cluster: a power of two. 0 stands for 32, or 4 for each node if that is more. A cluster that
# exists ignores it, and splits its partitions by itself as it grows.
partitions: 0

# The chart of a release names the image in the project's registry. The chart of a checkout names the image that
# `cargo xtask image` writes, because no registry may have its version.
image:
  repository: longhaul
  # Defaults to the version of the chart.
  tag: ""
  # Such as `sha256:…`. It replaces the tag, so change it with each upgrade.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Settings of the nodes, as in docs/reference/configuration.md, such as {hubs: {create: [orders]}, retention: {default_after: 7days}}.
# The chart sets the addresses, the peers and the certificates. Nodes restart one by one when settings change.
config: {}

# Task queues by task hub and name, with the settings of docs/operate/task-queues.md, such as
# {orders: {payments: {activities: [ChargeCard], concurrency: 20}}}. The nodes create these task hubs. After each installation,
# upgrade and rollback, a Job gives them exactly these task queues, and deletes their others unless they are paused. Task hubs
# that are not named here keep theirs, so write `orders: {}` to delete the last one.
queues: {}

auth:
  # What callers may do without a credential: `none`, or the rights of a role in docs/reference/rights.md. With `admin`, everyone
  # who reaches the Service may do everything.
  anonymous: none

  # Pods can sign in with the token of their service account, so that there is no key to distribute. The Service then has
  # port 443, too. examples/manifests/signed-in-program.yaml shows such a pod.
  kubernetes:
    # Roles of service accounts, such as {serviceAccount: "shop:*", role: contributor, hubs: ["orders*"]}. `shop:*` stands
    # for all service accounts of the namespace `shop`. Without `hubs`, the role applies in all task hubs.
    grants: []
    # The `issuer` that `kubectl get --raw /.well-known/openid-configuration` shows.
    issuer: https://kubernetes.default.svc.cluster.local
    audience: longhaul

# A Secret with the certificate of the nodes (`ca.crt`, `tls.crt`, `tls.key`) and the first key (`admin.key`). Without a
# name here, a Job creates the Secret once. A template would create another authority each time that it is rendered.
credentials:
  secretName: ""

# Certificates of the nodes from cert-manager. Only `admin.key` is then taken from the Secret above.
certManager:
  enabled: false
  # The issuer must sign for the name `nodes.longhaul`. All holders of its certificates for this name can become nodes.
  issuerRef: { name: "", kind: Issuer }

# TLS for programs, people and the command line.
tls:
  # `optional` accepts connections with and without TLS, `required` only those with TLS, `none` only those without.
  mode: optional
  # A Secret with `tls.crt` and `tls.key`. Without a name here, the certificate of the nodes is used, which is valid for the
  # names of the Service.
  secretName: ""
  # With `required` and a Secret of your own: a host name in its certificate, under which the Service is reached, and the key
  # of the authority in the Secret, such as `ca.crt`, unless it is a public one.
  host: ""
  authorityKey: ""

# Nodes listen on IPv6 and IPv4, and not only on IPv4. Needed if pods or the Service have IPv6 addresses.
ipv6: false

service:
  type: ClusterIP
  annotations: {}
  # For clusters with both families, such as `PreferDualStack` and [IPv6, IPv4]. By default, the cluster's first family is used.
  ipFamilyPolicy: ""
  ipFamilies: []

# Makes the Service reachable from outside, under one host name for programs and people. docs/operate/proxies.md says which settings
# a proxy needs so that it does not end streams of workers; the examples have them for nginx and Traefik.
ingress:
  enabled: false
  className: ""
  host: longhaul.example
  # A Secret with the certificate for the host name. Programs need TLS, unless the proxy also accepts gRPC without it.
  tlsSecretName: ""
  # Annotations for the gRPC calls of programs, and for the dashboard and the HTTP API.
  grpcAnnotations: {}
  httpAnnotations: {}

# The same with an HTTPRoute of the Gateway API, without a time limit.
gateway:
  enabled: false
  # The Gateways to attach to, such as [{name: public, namespace: gateways, sectionName: https}].
  parentRefs: []
  hostnames: [longhaul.example]

persistence:
  size: 20Gi
  # Defaults to the default class of the cluster. It cannot be changed later.
  storageClass: ""
  # For the claims of the nodes. To change them later, replace the StatefulSet as docs/operate/kubernetes.md shows for larger disks.
  labels: {}
  annotations: {}
  # What happens to the claims of pods that are scaled down, and of a deleted release: `Retain` or `Delete`. A claim is the last
  # copy of its data if a pod was stopped before the others had taken over its replicas.
  whenScaled: Retain
  whenDeleted: Retain

# How long a pod may take to stop, in seconds. It stops as soon as both are done.
stopping:
  # For workers to complete the activities that they run. Activities that take longer run again.
  activities: 30
  # For other nodes to take over its data, when the number of nodes is reduced.
  replicas: 600

resources:
  requests: { cpu: 250m, memory: 512Mi }
  # A node divides this memory between its parts. A limit for the CPU would only slow it down.
  limits: { memory: 2Gi }

# Lets only some pods connect to the nodes. Needs a network plugin that enforces policies. It does not restrict connections
# from the nodes, such as those to a bucket.
networkPolicy:
  enabled: false
  # Which pods may connect to the ports for programs and people. By default, those of all namespaces.
  clients: [{ namespaceSelector: {} }]
  # Which pods may read metrics. Restrict it to the namespace of Prometheus.
  monitoring: [{ namespaceSelector: {} }]

# Objects for the operator of Prometheus, and for Grafana.
monitoring:
  serviceMonitor: { enabled: false, interval: 10s, labels: {} }
  rules: { enabled: false, labels: {} }
  # The label by which the side-car of Grafana finds dashboards.
  dashboard: { enabled: false, labels: { grafana_dashboard: "1" } }

backup:
  # Continuous backup into a bucket: s3://bucket/path, az://container/path or gs://bucket/path. It does not need `enabled`.
  url: ""
  # A Secret whose key `credentials` has lines such as AWS_ACCESS_KEY_ID=…, as docs/operate/backups.md lists them. Nodes use a
  # changed Secret without a restart. This and the next two values also apply to `restore.url` and `standby.url`.
  existingSecret: ""
  # Without a Secret: `platform` for the identity of the pod or machine, see `serviceAccount.annotations`; or `environment`, the
  # default, for variables in `extraEnv`.
  credentials: ""
  # Settings of the store, such as {endpoint: "https://s3.example.org", region: eu-1}. They are visible in the pods' annotations.
  options: {}
  # How far back a restore can go. Defaults to 7days.
  keepFor: ""
  # Time between two uploads of a node, from 1s to 5m. Defaults to 5s.
  interval: ""

  # A job that takes single backups into a volume, and verifies each. The remaining values belong to it.
  enabled: false
  schedule: "0 3 * * *"
  # Number of backups that are kept.
  keep: 14
  # A claim for the backups. Without a name here, the chart creates one, which stays when the release is deleted.
  claimName: ""
  size: 20Gi
  storageClass: ""
  # For the claim that the chart creates.
  annotations: {}
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# Fills a new cluster from a bucket or from a backup in a claim. It has no effect on a cluster that exists.
restore:
  # The `backup.url` of the old cluster.
  url: ""
  # The time to restore from there, with its zone, such as "2026-12-25 10:14:00+01:00". By default, the newest safe time.
  at: ""
  # The id of the old cluster or its beginning, in quotes, if the URL has several.
  cluster: ""
  # In place of `url`. All nodes mount the claim, so begin with `replicaCount: 1` if only one machine can do so at a time.
  claimName: ""
  # The directory of one backup in the volume. By default, the newest one is restored.
  path: ""
  # Number of partitions of the restored cluster. 0 keeps that of the backup.
  partitions: 0
  # Pauses all task hubs, until `longhaul hub resume NAME`.
  paused: false

# Makes this release a standby, which follows the bucket of a cluster at another site. It needs `replicaCount: 1`. Its pod is not
# ready until it is promoted, so do not use `helm --wait`. docs/operate/kubernetes-backups.md shows how to promote it.
standby:
  enabled: false
  # The bucket to follow. Defaults to `backup.url`, into which the standby uploads after its promotion.
  url: ""
  # The id of the cluster to follow or its beginning, in quotes, if the URL has several.
  cluster: ""

# Prevents evictions of several nodes at a time, such as by `kubectl drain`.
podDisruptionBudget:
  enabled: true

# Gives each node a machine of its own: `soft` if possible, `hard` always, so that a pod without a free machine stays pending.
# Both also spread the nodes over zones if possible. `none` leaves it all to the scheduler.
spread: soft

# All pods, also those of Jobs, run as user and group 65532. `false` leaves both to a platform that assigns them, as OpenShift
# does. Choose the user before the installation, because only their owner can read data and backups.
fixedUser: true
# Fields that replace those of the chart in all its pods and containers, such as {runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000}.
# The chart's own meet the Pod Security Standard `restricted`, with a read-only root file system.
podSecurityContext: {}
securityContext: {}

# Labels of all objects and pods, except the claims of the nodes and the Secret that a Job creates.
commonLabels: {}

nodeSelector: {}
tolerations: []
# For the pods of the nodes, in addition to the rules of `spread`.
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# Further containers in the pods of the nodes, as they are written here. The init containers run before those of the chart.
extraContainers: []
extraInitContainers: []

# `partition: 2` updates only the pods with the numbers 2 and higher, to try a version.
updateStrategy:
  partition: 0

serviceAccount:
  # Defaults to one that the chart creates.
  name: ""
  # Such as `eks.amazonaws.com/role-arn`, for `backup.credentials: platform`.
  annotations: {}

nameOverride: ""
fullnameOverride: ""
