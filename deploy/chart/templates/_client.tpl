{{- /* Variables of the command line, for a container with the files of the credentials in /etc/longhaul. `host` is the node or
       the Service; `encrypt` says whether to use TLS where a connection without it is possible, too. */}}
{{- define "longhaul.client" -}}
{{- $tls := .root.Values.tls -}}
{{- $mode := include "longhaul.tlsMode" .root -}}
- name: LONGHAUL_KEY_FILE
  value: /etc/longhaul/admin.key
{{- if or (eq $mode "required") (and .encrypt (eq $mode "optional") (not $tls.secretName)) }}
- name: LONGHAUL_ENDPOINT
  value: https://{{ ternary $tls.host .host (ne $tls.secretName "") }}:8080
{{- if not $tls.secretName }}
- name: LONGHAUL_CA
  value: /etc/longhaul/ca.crt
{{- else if $tls.authorityKey }}
- name: LONGHAUL_CA
  value: /etc/longhaul/clients/ca.crt
{{- end }}
{{- else }}
- name: LONGHAUL_ENDPOINT
  value: http://{{ .host }}:8080
{{- if ne .host "localhost" }}
- name: LONGHAUL_ALLOW_PLAINTEXT
  value: "true"
{{- end }}
{{- end }}
{{- end }}

{{- /* The files for these variables, as sources of a projected volume. */}}
{{- define "longhaul.clientFiles" -}}
- secret:
    name: {{ include "longhaul.credentials" . }}
    items: [{ key: admin.key, path: admin.key }]
{{- if and .Values.tls.secretName .Values.tls.authorityKey }}
- secret:
    name: {{ .Values.tls.secretName }}
    items: [{ key: {{ .Values.tls.authorityKey }}, path: clients/ca.crt }]
{{- end }}
{{- end }}

{{- /* The volume with these files and the authority of the nodes, for pods that are no nodes. */}}
{{- define "longhaul.clientVolume" -}}
- name: credentials
  projected:
    defaultMode: 0440
    sources:
      {{- include "longhaul.clientFiles" . | nindent 6 }}
      - secret:
          name: {{ include "longhaul.certificate" . }}
          items: [{ key: ca.crt, path: ca.crt }]
{{- end }}

{{- /* The Secret with the certificate of the nodes. */}}
{{- define "longhaul.certificate" -}}
{{ ternary (printf "%s-nodes" (include "longhaul.fullname" .)) (include "longhaul.credentials" .) .Values.certManager.enabled }}
{{- end }}
