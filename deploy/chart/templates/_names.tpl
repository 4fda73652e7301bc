{{- define "longhaul.name" -}}
{{ default .Chart.Name .Values.nameOverride | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- /* At most 40 characters, because names of pods and their hosts add to it. */}}
{{- define "longhaul.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- if .Values.fullnameOverride }}{{ $name = .Values.fullnameOverride }}
{{- else if contains $name .Release.Name }}{{ $name = .Release.Name }}
{{- else }}{{ $name = printf "%s-%s" .Release.Name $name }}{{ end -}}
{{ $name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- /* These never change, because selectors cannot be changed. */}}
{{- define "longhaul.selector" -}}
app.kubernetes.io/name: {{ include "longhaul.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "longhaul.commonLabels" -}}
{{- range $key := list "name" "instance" "component" -}}
  {{- if hasKey (default dict $.Values.commonLabels) (print "app.kubernetes.io/" $key) -}}
    {{- fail (printf "commonLabels: remove app.kubernetes.io/%s, because the chart selects its pods by this label" $key) -}}
  {{- end -}}
{{- end -}}
{{ toYaml (default dict .Values.commonLabels) }}
{{- end }}

{{- define "longhaul.labels" -}}
{{ toYaml (merge (include "longhaul.commonLabels" . | fromYaml) (include "longhaul.chartLabels" . | fromYaml)) }}
{{- end }}

{{- /* The labels of an object that has further ones of its own. Takes the root and those. */}}
{{- define "longhaul.labelsWith" -}}
{{ toYaml (mergeOverwrite (include "longhaul.labels" (first .) | fromYaml) (default dict (last .))) }}
{{- end }}

{{- /* The labels of a pod. Takes the root and the component. Versions are left out, because a change would restart nodes. */}}
{{- define "longhaul.podLabels" -}}
{{- $labels := merge (include "longhaul.selector" (first .) | fromYaml) (include "longhaul.commonLabels" (first .) | fromYaml) -}}
{{ toYaml (set $labels "app.kubernetes.io/component" (last .)) }}
{{- end }}

{{- define "longhaul.chartLabels" -}}
{{ include "longhaul.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- /* Nodes only, because Jobs have the labels of the selector, too. */}}
{{- define "longhaul.nodeSelector" -}}
{{ include "longhaul.selector" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "longhaul.image" -}}
{{- with .Values.image -}}
{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ default $.Chart.AppVersion .tag }}{{ end }}
{{- end }}
{{- end }}

{{- define "longhaul.credentials" -}}
{{ default (printf "%s-credentials" (include "longhaul.fullname" .)) .Values.credentials.secretName }}
{{- end }}

{{- define "longhaul.serviceAccount" -}}
{{ default (include "longhaul.fullname" .) .Values.serviceAccount.name }}
{{- end }}

{{- /* Takes two maps, and replaces the fields of the first with those of the second. A null removes a field. */}}
{{- define "longhaul.override" -}}
{{- $fields := first . -}}
{{- range $key, $value := last . -}}
  {{- $_ := set $fields $key $value -}}
  {{- if kindIs "invalid" $value }}{{ $_ := unset $fields $key }}{{ end -}}
{{- end -}}
{{ toYaml $fields }}
{{- end }}

{{- define "longhaul.securityContext" -}}
{{- $fields := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{ include "longhaul.override" (list $fields .Values.securityContext) }}
{{- end }}

{{- define "longhaul.podSecurityContext" -}}
{{- $fields := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- if ne (toString .Values.fixedUser) "false" -}}
  {{- $fields = merge $fields (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) -}}
{{- end -}}
{{ include "longhaul.override" (list $fields .Values.podSecurityContext) }}
{{- end }}

{{- /* The Job runs before the other objects exist, and is removed when it is done, because Jobs cannot be changed. */}}
{{- define "longhaul.hook" -}}
helm.sh/hook: pre-install,pre-upgrade
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{- /* The names in the certificate of the nodes under which clients connect. */}}
{{- define "longhaul.hostNames" -}}
{{- $name := include "longhaul.fullname" . -}}
- localhost
- {{ $name }}
- {{ $name }}.{{ .Release.Namespace }}
- {{ $name }}.{{ .Release.Namespace }}.svc
- {{ $name }}.{{ .Release.Namespace }}.svc.cluster.local
{{- end }}

{{- /* Where pods may run, and from where their image comes. */}}
{{- define "longhaul.scheduling" -}}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $key }}
{{ $key }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
