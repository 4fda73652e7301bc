{{- if .Values.backup.enabled }}
{{- $name := printf "%s-backup" (include "longhaul.fullname" .) }}
{{- if not .Values.backup.claimName }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
  annotations: {{- merge dict (default dict .Values.backup.annotations) (dict "helm.sh/resource-policy" "keep") | toYaml | nindent 4 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
  resources: { requests: { storage: {{ .Values.backup.size }} } }
---
{{- $pod := include "longhaul.claimPod" . }}
# Many storage classes bind a claim only when a pod uses it, and `helm --wait` waits for that. This is no hook, because those
# run before the claim exists or after the wait. Its name changes with its pod, because Jobs cannot be changed.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-claim-{{ sha256sum $pod | trunc 8 }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
spec:
  backoffLimit: 3
  template: {{- $pod | nindent 4 }}
---
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  {{- if include "longhaul.isStandby" . }}
  # A standby answers no calls.
  suspend: true
  {{- end }}
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels: {{- include "longhaul.podLabels" (list . "backup") | nindent 12 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- include "longhaul.commandPod" . | nindent 10 }}
          containers:
            - name: backup
              {{- include "longhaul.commandContainer" . | nindent 14 }}
              args: [backup, create, /backups, --keep, {{ .Values.backup.keep | quote }}]
              env: {{- include "longhaul.client" (dict "root" . "host" (include "longhaul.fullname" .) "encrypt" true) | nindent 16 }}
              resources: {{- toYaml .Values.backup.resources | nindent 16 }}
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: credentials, mountPath: /etc/longhaul, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: {{ default $name .Values.backup.claimName }} }
            {{- include "longhaul.clientVolume" . | nindent 12 }}
{{- end }}

{{- /* A pod that names the claim of the backups, and ends at once. */}}
{{- define "longhaul.claimPod" -}}
metadata:
  labels: {{- include "longhaul.podLabels" (list . "backup-claim") | nindent 4 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "longhaul.commandPod" . | nindent 2 }}
  containers:
    - name: claim
      {{- include "longhaul.commandContainer" . | nindent 6 }}
      args: [version]
      resources: {{- toYaml .Values.backup.resources | nindent 8 }}
  volumes:
    - name: backups
      persistentVolumeClaim: { claimName: {{ include "longhaul.fullname" . }}-backup }
{{- end }}
