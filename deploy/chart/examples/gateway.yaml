# Programs and people outside of Kubernetes use https://longhaul.example, through a Gateway that exists already.
gateway:
  enabled: true
  parentRefs: [{ name: public, namespace: gateways, sectionName: https }]
  hostnames: [longhaul.example]
