{{- $partitions := 32 }}
{{- range list 64 128 256 512 1024 }}
{{- if lt $partitions (mul 4 $.Values.replicaCount | int) }}{{ $partitions = . }}{{ end }}
{{- end }}
# Only a new cluster uses this number. It is not part of the pods' configuration, so that none restarts when it changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "longhaul.fullname" . }}-partitions
  labels: {{- include "longhaul.labels" . | nindent 4 }}
data:
  initial: {{ default $partitions .Values.partitions | int | quote }}
