{{- /* The section [backup] of the configuration. `restore` and `standby run` take their credentials and options from it, too. */}}
{{- define "longhaul.backupSettings" -}}
{{- $backup := .Values.backup -}}
{{- $settings := dict -}}
{{- range $value, $setting := dict "url" "url" "credentials" "credentials" "keepFor" "keep" "interval" "interval" -}}
  {{- with get $backup $value }}{{ $_ := set $settings $setting . }}{{ end -}}
{{- end -}}
{{- if $backup.existingSecret -}}
  {{- if $backup.credentials }}{{ fail "backup.existingSecret and backup.credentials both name a source of credentials: set only one" }}{{ end -}}
  {{- $_ := set $settings "credentials" "/etc/longhaul/backup.env" -}}
{{- end -}}
{{- with $backup.options -}}
  {{- /* The nodes accept only text, and `--set` makes a boolean of `true`. */ -}}
  {{- $options := dict -}}
  {{- range $name, $value := . }}{{ $_ := set $options $name (ternary $value (toJson $value) (kindIs "string" $value)) }}{{ end -}}
  {{- $_ := set $settings "options" $options -}}
{{- end -}}
{{ toJson $settings }}
{{- end }}

{{- /* The arguments of the init container that restores, or nothing if there is none. */}}
{{- define "longhaul.restoreArgs" -}}
{{- with .Values.restore -}}
{{- if and .url .claimName }}{{ fail "restore.url and restore.claimName both name a backup: set only one" }}{{ end -}}
{{- if and .claimName (or .at .cluster) }}{{ fail "restore.at and restore.cluster need restore.url; restore.path chooses a backup in a claim" }}{{ end -}}
{{- if and .url (regexMatch "^.{11}[0-9:.,]+ *$" .at) }}{{ fail (printf "restore.at has no time zone: write '%s UTC', or add your offset, such as +01:00" .at) }}{{ end -}}
{{- if or .url .claimName -}}
  {{- $args := list "restore" (default (printf "/backups/%s" .path) .url) "--if-new" -}}
  {{- with .partitions }}{{ $args = append $args (printf "--partitions=%d" (int .)) }}{{ end -}}
  {{- with .at }}{{ $args = append $args (print "--at=" .) }}{{ end -}}
  {{- with .cluster }}{{ $args = append $args (print "--cluster=" .) }}{{ end -}}
  {{- if .resume }}{{ $args = append $args "--resume" }}{{ end -}}
  {{- if .enableKeys }}{{ $args = append $args "--enable-keys" }}{{ end -}}
  {{- if .force }}{{ $args = append $args "--yes" }}{{ end -}}
  {{- toJson $args -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- /* `true` if the release is a standby, and otherwise nothing. */}}
{{- define "longhaul.isStandby" -}}
{{ if .Values.standby.enabled }}true{{ end }}
{{- end }}

{{- /* The arguments of a node's main container. */}}
{{- define "longhaul.nodeArgs" -}}
{{- $args := list "server" -}}
{{- if include "longhaul.isStandby" . -}}
  {{- /* The chart does not reduce the number itself, because that would stop a cluster that got this value by mistake. */ -}}
  {{- if ne (int .Values.replicaCount) 1 -}}
    {{- fail "a standby is one pod: set replicaCount=1, or after a promotion standby.enabled=false" -}}
  {{- end -}}
  {{- if include "longhaul.restoreArgs" . }}{{ fail "a standby fills its disk itself: remove restore.url and restore.claimName" }}{{ end -}}
  {{- $url := default .Values.backup.url .Values.standby.url | required "a standby needs a bucket: set standby.url or backup.url" -}}
  {{- $args = list "standby" "run" $url -}}
  {{- with .Values.standby.cluster }}{{ $args = append $args (print "--cluster=" .) }}{{ end -}}
{{- end -}}
{{ toJson $args }}
{{- end }}
