{{- /* A standby answers no calls, and gets its task queues from the bucket. */}}
{{- if and .Values.queues (not (include "longhaul.isStandby" .)) }}
{{- $name := printf "%s-queues" (include "longhaul.fullname" .) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
data:
  {{- range $hub, $queues := .Values.queues }}
  {{ printf "%s.toml" $hub | quote }}: |
    [queues]
    {{- range $queue, $settings := $queues }}
    {{ toJson $queue }} = {{ include "longhaul.toml" $settings }}
    {{- end }}
  {{- end }}
---
# Gives each task hub exactly the task queues of its file. It does not wait for a healthy cluster, because a limit may be needed
# most while a node is down.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # The command fails while the cluster forms, a task hub is not created yet, or a node runs an earlier release. With the delays
  # of Kubernetes, these attempts take about ten minutes.
  backoffLimit: 6
  # For installations without Helm. It leaves time to read the log of a failure.
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels: {{- include "longhaul.podLabels" (list . "queues") | nindent 8 }}
      annotations:
        # Without Helm, a change is refused while the previous Job exists, instead of being ignored.
        checksum/queues: {{ toJson .Values.queues | sha256sum | quote }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "longhaul.commandPod" . | nindent 6 }}
      containers:
        {{- range $index, $hub := keys .Values.queues | sortAlpha }}
        # Not every name of a task hub is a valid name of a container.
        - name: hub-{{ $index }}
          {{- include "longhaul.commandContainer" $ | nindent 10 }}
          args: [queue, apply, --prune, --hub={{ $hub }}, --file=/queues/{{ $hub }}.toml]
          env: {{- include "longhaul.client" (dict "root" $ "host" (include "longhaul.fullname" $) "encrypt" true) | nindent 12 }}
          resources: { requests: { cpu: 10m, memory: 32Mi }, limits: { memory: 256Mi } }
          volumeMounts:
            - { name: queues, mountPath: /queues, readOnly: true }
            - { name: credentials, mountPath: /etc/longhaul, readOnly: true }
        {{- end }}
      volumes:
        - name: queues
          configMap: { name: {{ $name }} }
        {{- include "longhaul.clientVolume" . | nindent 8 }}
{{- end }}
