{{- /* What all containers of a node have in common, and the commands that people run in them with `kubectl exec`. */}}
{{- define "longhaul.container" -}}
image: {{ include "longhaul.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- include "longhaul.securityContext" . | nindent 2 }}
resources: {{- toYaml .Values.resources | nindent 2 }}
env:
  - name: LONGHAUL_CONFIG
    value: /etc/longhaul/longhaul.toml
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  - name: LONGHAUL_CLUSTER__NAME
    value: $(POD_NAME)
  - name: LONGHAUL_CLUSTER__ADVERTISE
    value: $(POD_NAME).{{ include "longhaul.fullname" . }}-peers.{{ .Release.Namespace }}.svc:8081
  - name: LONGHAUL_INITIAL_PARTITIONS
    valueFrom: { configMapKeyRef: { name: {{ include "longhaul.fullname" . }}-partitions, key: initial, optional: true } }
  {{- $replaced := false }}
  {{- range .Values.extraEnv }}{{ $replaced = or $replaced (eq .name "LONGHAUL_CLUSTER__ZONE") }}{{ end }}
  {{- if not $replaced }}
  # Kubernetes sets this label on pods from version 1.35 on.
  - name: LONGHAUL_CLUSTER__ZONE
    valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
  {{- end }}
  {{- include "longhaul.client" (dict "root" . "host" "localhost" "encrypt" false) | nindent 2 }}
  {{- with .Values.extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
volumeMounts:
  - { name: data, mountPath: /data }
  - { name: settings, mountPath: /etc/longhaul, readOnly: true }
  - { name: tmp, mountPath: /tmp }
  {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{- /* What all pods that run one command have in common. */}}
{{- define "longhaul.commandPod" -}}
enableServiceLinks: false
securityContext: {{- include "longhaul.podSecurityContext" . | nindent 2 }}
{{- include "longhaul.scheduling" . }}
{{- end }}

{{- /* What their containers have in common. */}}
{{- define "longhaul.commandContainer" -}}
image: {{ include "longhaul.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
# Not every user may enter the working directory of the image.
workingDir: /
securityContext: {{- include "longhaul.securityContext" . | nindent 2 }}
{{- end }}
