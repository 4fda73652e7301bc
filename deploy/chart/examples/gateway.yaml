# Applications and users outside Kubernetes connect to https://longhaul.example through an existing Gateway.
gateway:
  enabled: true
  parentRefs: [{ name: public, namespace: gateways, sectionName: https }]
  hostnames: [longhaul.example]
# The proxy terminates TLS, and connects to the nodes without it.
tls: { mode: optional }
