{{- if .Values.gateway.enabled }}
{{- $name := include "longhaul.fullname" . }}
# Also for gRPC: a gateway may refuse a GRPCRoute with the same host name, and a GRPCRoute cannot turn off the time limit.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $name }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
spec:
  parentRefs: {{- toYaml .Values.gateway.parentRefs | nindent 4 }}
  hostnames: {{- toYaml .Values.gateway.hostnames | nindent 4 }}
  rules:
    - matches:
        {{- range include "longhaul.grpcServices" . | fromYamlArray }}
        - path: { type: PathPrefix, value: /{{ . }} }
        {{- end }}
      # Streams of workers never end.
      timeouts: { request: 0s }
      # The `appProtocol` of this port tells the gateway to use HTTP/2.
      backendRefs: [{ name: {{ $name }}, port: 8080 }]
    - matches: [{ path: { type: PathPrefix, value: / } }]
      # Pages get live events. A time limit would end them.
      timeouts: { request: 0s }
      backendRefs: [{ name: {{ $name }}, port: 8082 }]
{{- end }}
