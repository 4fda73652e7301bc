{{- /* Renders a value as TOML. toToml would write whole numbers as 8.0. */}}
{{- define "longhaul.toml" -}}
{{- if kindIs "map" . -}}
{ {{ range $index, $key := keys . | sortAlpha }}{{ if $index }}, {{ end }}{{ toJson $key }} = {{ include "longhaul.toml" (get $ $key) }}{{ end }} }
{{- else if kindIs "slice" . -}}
[{{ range $index, $value := . }}{{ if $index }}, {{ end }}{{ include "longhaul.toml" $value }}{{ end }}]
{{- else -}}
{{ toJson . }}
{{- end -}}
{{- end }}

{{- /* The first nodes find each other by this list. It does not change from three nodes to more, so that none restarts. */}}
{{- define "longhaul.peers" -}}
{{- $name := include "longhaul.fullname" . -}}
{{- $peers := list -}}
{{- range until (min 3 (int .Values.replicaCount) | int) -}}
{{- $peers = append $peers (printf "%s-%d=%s-%d.%s-peers.%s.svc:8081" $name . $name . $name $.Release.Namespace) -}}
{{- end -}}
{{ toJson $peers }}
{{- end }}

{{- /* The configuration file of the nodes: that of the chart, with the settings of .Values.config on top. */}}
{{- define "longhaul.config" -}}
{{- $files := "/etc/longhaul" -}}
{{- $access := include "longhaul.access" . | fromJson -}}
{{- $auth := dict "anonymous" .Values.auth.anonymous "anonymous_metrics" $access.anonymousMetrics
    "admin_key_file" (printf "%s/admin.key" $files) -}}
{{- if include "longhaul.hasMetricsKey" . }}{{ $_ := set $auth "metrics_key_file" (printf "%s/metrics.key" $files) }}{{ end -}}
{{- $grants := list -}}
{{- with .Values.auth.kubernetes -}}
{{- if .grants -}}
  {{- $account := "/var/run/secrets/kubernetes.io/serviceaccount" -}}
  {{- $issuer := dict "issuer" .issuer "audience" (list .audience) "keys" "https://kubernetes.default.svc/openid/v1/jwks"
      "authorities" (printf "%s/ca.crt" $account) "token_file" (printf "%s/token" $account) -}}
  {{- range .grants -}}
    {{- $grant := dict "role" .role "issuer" "kubernetes" "subject" (printf "system:serviceaccount:%s" .serviceAccount) -}}
    {{- $all := ternary list (list "*") (has .role (list "operator" "admin")) -}}
    {{- with default $all .hubs }}{{ $_ := set $grant "hubs" . }}{{ end -}}
    {{- $grants = append $grants $grant -}}
  {{- end -}}
  {{- $_ := set $auth "issuers" (dict "kubernetes" $issuer) -}}
{{- end -}}
{{- end -}}
{{- $any := ternary "[::]" "0.0.0.0" (default false .Values.ipv6) -}}
{{- $listen := dict "grpc" (print $any ":8080") "peers" (print $any ":8081") "dashboard" (print $any ":8082")
    "metrics" (print $any ":9090") -}}
{{- if ne $access.tls "none" -}}
  {{- $certificate := ternary (printf "%s/clients" $files) $files (ne .Values.tls.secretName "") -}}
  {{- $_ := set $listen "tls" (dict "certificate" (printf "%s/tls.crt" $certificate) "key" (printf "%s/tls.key" $certificate)
      "plaintext" (eq $access.tls "optional")) -}}
{{- end -}}
{{- $nodes := dict "certificate" (printf "%s/tls.crt" $files) "key" (printf "%s/tls.key" $files)
    "authorities" (printf "%s/ca.crt" $files) "name" "nodes.longhaul" -}}
{{- $config := dict
    "node" (dict "data_dir" "/data/longhaul" "rejoin" true)
    "cluster" (dict "peers" (include "longhaul.peers" . | fromJsonArray) "tls" $nodes)
    "listen" $listen
    "auth" $auth -}}
{{- if ne .Values.auth.anonymous "none" -}}
  {{- $_ := set $config "dashboard" (dict "hosts" (include "longhaul.httpHosts" . | fromJsonArray)) -}}
{{- end -}}
{{- with include "longhaul.backupSettings" . | fromJson }}{{ $_ := set $config "backup" . }}{{ end -}}
{{- $config = mergeOverwrite $config (deepCopy .Values.config) -}}
{{- /* The grants for pods add to those of .Values.config. A merge would keep only one of the lists. */ -}}
{{- with $grants }}{{ $_ := set $config.auth "grants" (concat . (default list $config.auth.grants)) }}{{ end -}}
{{- /* Task queues need their task hubs. Names ignore case. The setting stays as it is if none is missing, so that no node restarts. */ -}}
{{- range $hub := keys (default dict .Values.queues) | sortAlpha -}}
  {{- $created := dig "hubs" "create" (list "default") $config -}}
  {{- if not (has (lower $hub) (join "," $created | lower | splitList ",")) -}}
    {{- $_ := set $config "hubs" (set (default dict $config.hubs) "create" (append $created $hub)) -}}
  {{- end -}}
{{- end -}}
{{- range $section, $keys := $config }}
[{{ $section }}]
{{- range $key, $value := $keys }}
{{ $key }} = {{ include "longhaul.toml" $value }}
{{- end }}
{{ end }}
{{- end }}
