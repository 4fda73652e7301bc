{{- $name := include "longhaul.fullname" . }}
{{- $both := hasSuffix "DualStack" (default "" .Values.service.ipFamilyPolicy) }}
{{- $listens := or .Values.ipv6 (dig "listen" "grpc" "" (default dict .Values.config)) }}
{{- if and (or $both (has "IPv6" (default list .Values.service.ipFamilies))) (not $listens) }}
{{- fail "service.ipFamilyPolicy or service.ipFamilies asks for IPv6, on which the nodes do not listen: set ipv6=true" }}
{{- end }}
# For programs and people: any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.ipFamilies }}
  ipFamilies: {{ toJson . }}
  {{- end }}
  selector: {{- include "longhaul.nodeSelector" . | nindent 4 }}
  ports:
    - { name: grpc, port: 8080, targetPort: grpc{{ if ne (include "longhaul.tlsMode" .) "required" }}, appProtocol: kubernetes.io/h2c{{ end }} }
    - { name: dashboard, port: 8082, targetPort: dashboard }
    {{- if and .Values.auth.kubernetes.grants (ne (include "longhaul.tlsMode" .) "none") }}
    # Pods exchange their tokens here. Azure's library for .NET does that only on this port.
    - { name: https, port: 443, targetPort: grpc }
    {{- end }}
---
# For the nodes: a name for each. They must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels:
    {{- include "longhaul.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "longhaul.nodeSelector" . | nindent 4 }}
  ports:
    - { name: peers, port: 8081, targetPort: peers }
    - { name: metrics, port: 9090, targetPort: metrics }
