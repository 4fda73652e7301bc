{{- $name := include "longhaul.fullname" . }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- include "longhaul.labelsWith" (list $ .labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "longhaul.selector" $ | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: metrics
      interval: {{ .interval }}
      {{- if include "longhaul.hasMetricsKey" $ }}
      authorization:
        credentials: { name: {{ include "longhaul.credentials" $ }}, key: metrics.key }
      {{- end }}
      # The rules select this job. They tell releases apart by the labels `namespace` and `service`, which the operator adds.
      relabelings: [{ targetLabel: job, replacement: longhaul }]
---
{{- end }}
{{- end }}
{{- with .Values.monitoring.rules }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- include "longhaul.labelsWith" (list $ .labels) | nindent 4 }}
spec:
  {{- $.Files.Get "monitoring/alerts.yml" | trim | nindent 2 }}
    {{- if $.Values.monitoring.serviceMonitor.enabled }}
    - name: longhaul-pods
      rules:
        # For LonghaulPodMissing. The series of kube-state-metrics, if there is one, also follows `kubectl scale`.
        - record: longhaul:pods:wanted
          expr: >-
            max(kube_statefulset_replicas{namespace="{{ $.Release.Namespace }}", statefulset="{{ $name }}"})
            or vector({{ $.Values.replicaCount }})
          labels: { namespace: {{ quote $.Release.Namespace }}, service: {{ $name }}-peers }
    {{- end }}
---
{{- end }}
{{- end }}
{{- with .Values.monitoring.dashboard }}
{{- if .enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels: {{- include "longhaul.labelsWith" (list $ .labels) | nindent 4 }}
data:
  longhaul.json: |
    {{- $.Files.Get "monitoring/longhaul.json" | nindent 4 }}
{{- end }}
{{- end }}
