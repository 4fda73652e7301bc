{{- $name := include "longhaul.fullname" . }}
{{- if not (include "longhaul.isStandby" .) }}
# `helm test` waits until the cluster is healthy, and runs orchestrations through the Service, in a task hub that it deletes
# afterwards. The pod stays until the next test, for its logs.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  labels: {{- include "longhaul.podLabels" (list . "test") | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "longhaul.commandPod" . | nindent 2 }}
  initContainers:
    - name: health
      args: [cluster, wait, --timeout=2m]
      {{- include "longhaul.testContainer" . | nindent 6 }}
  containers:
    - name: orchestrations
      args: [bench, run, hello5, --orchestrations=20, --concurrency=4, --threads=1, --unit-duration=0s,
        --endpoint=$(LONGHAUL_ENDPOINT)]
      {{- include "longhaul.testContainer" . | nindent 6 }}
  volumes: {{- include "longhaul.clientVolume" . | nindent 4 }}
{{- end }}

{{- define "longhaul.testContainer" -}}
{{ include "longhaul.commandContainer" . }}
env: {{- include "longhaul.client" (dict "root" . "host" (include "longhaul.fullname" .) "encrypt" true) | nindent 2 }}
resources: { requests: { cpu: 50m, memory: 64Mi }, limits: { memory: 256Mi } }
volumeMounts: [{ name: credentials, mountPath: /etc/longhaul, readOnly: true }]
{{- end }}
