# Applications and users outside Kubernetes connect to https://longhaul.example through Traefik.
#
# Traefik also needs the argument `--entryPoints.websecure.http2.maxConcurrentStreams=10000`, because each application uses one
# connection for all its calls. See docs/operate/proxies.md.
ingress:
  enabled: true
  className: traefik
  host: longhaul.example
  tlsSecretName: longhaul-example
service:
  annotations:
    # gRPC needs HTTP/2. The dashboard also supports it.
    traefik.ingress.kubernetes.io/service.serversscheme: h2c
# The proxy terminates TLS, and connects to the nodes without it.
tls: { mode: optional }
