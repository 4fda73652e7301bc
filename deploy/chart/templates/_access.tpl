{{- /* Returns as JSON what clients need. A value that is not set gets the secure choice, unless the running release is more open:
       an upgrade must not lock out its clients. */}}
{{- define "longhaul.access" -}}
{{- $running := "" -}}
{{- if .Release.IsUpgrade -}}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "longhaul.fullname" .) -}}
  {{- $running = dig "spec" "template" "metadata" "annotations" "longhaul/config" "" $set -}}
{{- end -}}
{{- $runs := ne $running "" -}}
{{- $tls := .Values.tls.mode -}}
{{- if and (not $tls) $runs -}}
  {{- $tls = ternary "required" "optional" (contains `"plaintext" = false` $running) -}}
{{- else if and (not $tls) (or .Values.ingress.enabled .Values.gateway.enabled) -}}
  {{- fail "set tls.mode: `optional` if the Ingress or Gateway connects to the nodes without TLS, or `required` if it uses TLS" -}}
{{- end -}}
{{- $metrics := .Values.auth.anonymousMetrics -}}
{{- if kindIs "invalid" $metrics }}{{ $metrics = and $runs (not (contains "anonymous_metrics = false" $running)) }}{{ end -}}
{{- $anyHost := and $runs (or (not (contains "anonymous_metrics" $running)) (contains `hosts = ["*"]` $running)) -}}
{{ toJson (dict "tls" (default "required" $tls) "anonymousMetrics" $metrics "anyHost" $anyHost) }}
{{- end }}

{{- define "longhaul.tlsMode" -}}
{{ (include "longhaul.access" . | fromJson).tls }}
{{- end }}

{{- /* `true` if scrapers need the metrics key, and otherwise nothing. */}}
{{- define "longhaul.hasMetricsKey" -}}
{{ if not (or (include "longhaul.access" . | fromJson).anonymousMetrics (has .Values.auth.anonymous (list "operator" "admin"))) }}true{{ end }}
{{- end }}

{{- /* The host names under which anonymous callers can use the HTTP API and the dashboard, as JSON. */}}
{{- define "longhaul.httpHosts" -}}
{{- $hosts := append (include "longhaul.hostNames" . | fromYamlArray) .Values.tls.host -}}
{{- if .Values.ingress.enabled }}{{ $hosts = append $hosts .Values.ingress.host }}{{ end -}}
{{- if .Values.gateway.enabled }}{{ $hosts = concat $hosts .Values.gateway.hostnames }}{{ end -}}
{{ toJson (ternary (list "*") (compact $hosts | uniq) (include "longhaul.access" . | fromJson).anyHost) }}
{{- end }}
