# Default values for the Longhaul chart. They create a three-node cluster that tolerates the loss of one node. See
# docs/operate/kubernetes.md for how to install, configure and upgrade it.

# Number of nodes: 1, or at least 3. A two-node cluster would stop if either node failed, making it less available than a single
# node.
replicaCount: 3

# Partition count for a new cluster. Must be a power of two, or 0 for the default: the larger of 32 and 4 per node. An existing
# cluster ignores this value and splits its partitions automatically as it grows.
partitions: 0

# The published chart uses the image in the project's registry. The chart in a Git checkout uses the image that `cargo xtask image`
# builds, because that version may not be in any registry.
image:
  repository: longhaul
  # Defaults to the chart version.
  tag: ""
  # Image digest, such as `sha256:…`. Overrides the tag, so you must update it on every upgrade.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Server settings; see docs/reference/configuration.md. The chart sets the addresses, peers and certificates for you. Changing a
# setting triggers a rolling restart. In production, set hubs.on_code_mismatch to `hold`, so that rolling back a bad deployment of
# your workers repairs it; see docs/operate/bad-deployments.md.
# Example: {hubs: {create: [orders], on_code_mismatch: hold}, retention: {default_after: 7days}}
config: {}

# Task queues, keyed by task hub and queue name; see docs/operate/task-queues.md. The listed task hubs are created automatically.
# After every install, upgrade and rollback, a Job applies these queues and deletes any others in the same task hubs, except paused
# queues. Unlisted task hubs keep their queues, so to delete a task hub's last queue, leave an empty entry such as `orders: {}`.
# Example: {orders: {payments: {activities: [ChargeCard], concurrency: 20}}}
queues: {}

auth:
  # Permissions for unauthenticated callers: `none`, or a role from docs/reference/rights.md. With `admin`, anyone who can reach the
  # Service has full access.
  anonymous: none
  # Lets Prometheus scrape metrics without `metrics.key`. Defaults to false. An upgrade keeps the running release's behavior.
  anonymousMetrics: null

  # Lets pods authenticate with their service account tokens, so you have no API keys to distribute. The Service then also exposes
  # port 443. See examples/manifests/signed-in-program.yaml for an example pod.
  kubernetes:
    # Roles to grant to service accounts, such as {serviceAccount: "shop:*", role: contributor, hubs: ["orders*"]}. `shop:*` matches
    # every service account in the `shop` namespace. If you omit `hubs`, the role applies to all task hubs.
    grants: []
    # Must match `issuer` in the output of `kubectl get --raw /.well-known/openid-configuration`.
    issuer: https://kubernetes.default.svc.cluster.local
    audience: longhaul

# Secret containing the node certificate (`ca.crt`, `tls.crt`, `tls.key`) and the initial API keys (`admin.key`, `metrics.key`). If
# the name is empty, a Job creates the Secret once. (A template would generate a new certificate authority on every render.)
credentials:
  secretName: ""

# Issues node certificates with cert-manager. If enabled, only the API keys are read from the Secret above.
certManager:
  enabled: false
  # The issuer must sign certificates for `nodes.longhaul`. Anyone who holds such a certificate can join as a node.
  issuerRef: { name: "", kind: Issuer }

# TLS for applications, browsers and the CLI.
tls:
  # `required` accepts only TLS, `optional` also accepts plaintext connections, and `none` accepts only those. Use the last two behind
  # a proxy or in a service mesh. Defaults to `required`. An upgrade keeps accepting plaintext if the running release does.
  mode: ""
  # Secret containing `tls.crt` and `tls.key`. Defaults to the node certificate, which is valid for the Service's DNS names.
  secretName: ""
  # If you use `required` with your own Secret, set `host` to a hostname in the certificate that reaches the Service. For a private
  # CA, also set `authorityKey` to the Secret entry that holds the CA certificate, such as `ca.crt`.
  host: ""
  authorityKey: ""

# Listens on IPv6 as well as IPv4. Required if the pods or the Service have IPv6 addresses.
ipv6: false

service:
  type: ClusterIP
  annotations: {}
  # Dual-stack settings, such as `PreferDualStack` and [IPv6, IPv4]. Defaults to the Kubernetes cluster's primary IP family.
  ipFamilyPolicy: ""
  ipFamilies: []

# Exposes the Service outside the cluster, with one hostname for applications and users. See docs/operate/proxies.md for the proxy
# settings that keep worker streams open. The nginx and Traefik examples include these settings.
ingress:
  enabled: false
  className: ""
  host: longhaul.example
  # Secret containing the certificate for `host`. Applications need TLS unless the proxy also accepts plaintext gRPC.
  tlsSecretName: ""
  # Annotations for gRPC traffic (applications) and HTTP traffic (the dashboard and HTTP API).
  grpcAnnotations: {}
  httpAnnotations: {}

# Alternative to `ingress` that uses a Gateway API HTTPRoute with no timeout.
gateway:
  enabled: false
  # The Gateways to attach to, such as [{name: public, namespace: gateways, sectionName: https}].
  parentRefs: []
  hostnames: [longhaul.example]

persistence:
  size: 20Gi
  # Defaults to the cluster's default StorageClass. Cannot be changed after installation.
  storageClass: ""
  # Labels and annotations for the nodes' PersistentVolumeClaims (PVCs). To change them after installation, replace the StatefulSet
  # as you would to expand the disks; see docs/operate/kubernetes.md.
  labels: {}
  annotations: {}
  # PVC retention policy when you scale down or uninstall the release: `Retain` or `Delete`. If a pod stops before other nodes have
  # taken over its replicas, its PVC may hold the last copy of that data.
  whenScaled: Retain
  whenDeleted: Retain

# Graceful shutdown. Workers keep their running activities while a pod restarts.
stopping:
  # Seconds for other nodes to take over the pod's data when you scale down.
  replicas: 600

resources:
  requests: { cpu: 250m, memory: 512Mi }
  # Each node divides this memory among its components. There is no CPU limit, because it would only slow the node down.
  limits: { memory: 2Gi }

# Restricts which pods can connect to the nodes. Requires a network plugin that enforces network policies. Outbound connections,
# such as those to a backup bucket, are not restricted.
networkPolicy:
  enabled: false
  # Pods that can connect to the ports for applications and users. Defaults to pods in all namespaces.
  clients: [{ namespaceSelector: {} }]
  # Pods that can scrape metrics. Restrict this to your Prometheus namespace.
  monitoring: [{ namespaceSelector: {} }]

# Resources for the Prometheus Operator and Grafana.
monitoring:
  serviceMonitor: { enabled: false, interval: 10s, labels: {} }
  rules: { enabled: false, labels: {} }
  # The Grafana sidecar discovers dashboards by this label.
  dashboard: { enabled: false, labels: { grafana_dashboard: "1" } }

backup:
  # Bucket for continuous backup: s3://bucket/path, az://container/path or gs://bucket/path. Does not require `backup.enabled`.
  url: ""
  # Secret with a `credentials` entry containing lines such as AWS_ACCESS_KEY_ID=…; see docs/operate/buckets.md. Nodes pick up
  # changes to the Secret without a restart. This value and the next two also apply to `restore.url` and `standby.url`.
  existingSecret: ""
  # Credential source if there is no Secret. `environment` (the default) reads variables from `extraEnv`. `platform` uses the pod or
  # machine identity; see `serviceAccount.annotations`.
  credentials: ""
  # Object store options, such as {endpoint: "https://s3.example.org", region: eu-1}. These are visible in pod annotations.
  options: {}
  # How far back you can restore. Defaults to 7days.
  keepFor: ""
  # How often each node uploads its log, from 1s to 5m. Defaults to 5s.
  interval: ""

  # Runs a CronJob that writes on-demand backups to a volume and verifies them. The remaining `backup` values configure this job.
  enabled: false
  schedule: "0 3 * * *"
  # Number of backups to keep.
  keep: 14
  # Existing PVC for the backups. If empty, the chart creates a PVC that is kept when you uninstall the release.
  claimName: ""
  size: 20Gi
  storageClass: ""
  # Annotations for the PVC that the chart creates.
  annotations: {}
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# Restores a new cluster from a bucket or from a backup in a PVC. Has no effect on an existing cluster.
restore:
  # The `backup.url` of the old cluster.
  url: ""
  # Point in time to restore, with a time zone, such as "2026-12-25 10:14:00+01:00". Defaults to the latest restorable time.
  at: ""
  # ID or ID prefix of the old cluster, in quotes. Use this if the URL holds backups of several clusters.
  cluster: ""
  # PVC to restore from, instead of `url`. Every node mounts it, so start with `replicaCount: 1` if the volume can be attached to
  # only one machine at a time.
  claimName: ""
  # Backup directory within the volume. Defaults to the newest backup.
  path: ""
  # Partition count for the restored cluster. 0 keeps the backup's partition count.
  partitions: 0
  # Runs work as soon as the cluster starts. By default, each restored task hub is paused until you run `longhaul hub resume NAME`.
  resume: false
  # Enables the API keys in a backup from a PVC, including any that were revoked after it was taken. A bucket's keys are always enabled.
  enableKeys: false
  # Restores even if the bucket shows that the original cluster or a successor may still be running, as it does in a drill.
  force: false

# Runs this release as a standby that follows the backup bucket of a cluster at another site. Requires `replicaCount: 1`. The pod is
# not ready until you promote it, so do not use `helm --wait`. See docs/operate/kubernetes-backups.md for how to promote it.
standby:
  enabled: false
  # Bucket to follow. Defaults to `backup.url`, where the standby uploads its own backups after promotion.
  url: ""
  # ID or ID prefix of the cluster to follow, in quotes. Use this if the URL holds backups of several clusters.
  cluster: ""

# Prevents operations such as `kubectl drain` from evicting more than one Longhaul node at a time.
podDisruptionBudget:
  enabled: true

# Pod placement. `soft` prefers a separate machine for each node. `hard` requires one, so a pod stays pending if no machine is free.
# Both also spread the nodes across zones where possible. `none` leaves placement to the scheduler.
spread: soft

# Runs all pods, including Job pods, as user and group 65532. Set to `false` on platforms that assign these IDs, such as OpenShift.
# Choose the user before you install, because data and backups are readable only by their owner.
fixedUser: true
# Security context overrides for all pods and containers, such as {runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000}. The defaults
# meet the `restricted` Pod Security Standard and use a read-only root file system.
podSecurityContext: {}
securityContext: {}

# Labels for all resources and pods, except the nodes' PVCs and the Secret that a Job creates.
commonLabels: {}

nodeSelector: {}
tolerations: []
# Affinity rules for the server pods, in addition to those from `spread`.
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# Additional containers for the server pods, used as written. These init containers run before the chart's own.
extraContainers: []
extraInitContainers: []

# For canary upgrades: `partition: 2` updates only the pods with ordinal 2 or higher.
updateStrategy:
  partition: 0

serviceAccount:
  # Existing service account to use. If empty, the chart creates one.
  name: ""
  # Annotations such as `eks.amazonaws.com/role-arn`, for use with `backup.credentials: platform`.
  annotations: {}

nameOverride: ""
fullnameOverride: ""
