# Five nodes, each on its own machine, with backups and monitoring.
replicaCount: 5
spread: hard
persistence: { size: 100Gi, storageClass: fast }
resources:
  requests: { cpu: "2", memory: 4Gi }
  limits: { memory: 4Gi }

config:
  hubs: { create: [orders, billing], on_code_mismatch: hold }
  retention: { default_after: 7days, failed_after: 90days }

# Only pods in these namespaces can connect.
networkPolicy:
  enabled: true
  clients:
    - namespaceSelector: { matchLabels: { longhaul/clients: "true" } }
  monitoring:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }

backup: { enabled: true, schedule: "0 */6 * * *", keep: 28, size: 200Gi }
monitoring:
  serviceMonitor: { enabled: true }
  rules: { enabled: true }
  dashboard: { enabled: true }
