{{- /* A standby is never ready, so a budget would forbid its eviction and block `kubectl drain`. */}}
{{- if and .Values.podDisruptionBudget.enabled (not (include "longhaul.isStandby" .)) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "longhaul.fullname" . }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "longhaul.nodeSelector" . | nindent 6 }}
{{- end }}
