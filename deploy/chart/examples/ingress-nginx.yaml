# Applications and users outside Kubernetes connect to https://longhaul.example through Ingress-NGINX.
#
# The controller's ConfigMap also needs `http2-max-concurrent-streams: "10000"`, because each application uses one
# connection for all its calls, and `worker-shutdown-timeout: 3600s`, so that a configuration reload does not interrupt
# activities. See docs/operate/proxies.md.
ingress:
  enabled: true
  className: nginx
  host: longhaul.example
  tlsSecretName: longhaul-example
  grpcAnnotations:
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
    # How long an application can wait for an orchestration in a single call.
    nginx.ingress.kubernetes.io/proxy-read-timeout: "86400"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "300"
    # Longhaul enforces its own message size limit.
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
  httpAnnotations:
    # The dashboard streams live updates.
    nginx.ingress.kubernetes.io/proxy-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
# The proxy terminates TLS, and connects to the nodes without it.
tls: { mode: optional }
