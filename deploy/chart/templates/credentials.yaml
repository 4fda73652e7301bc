{{- if not .Values.credentials.secretName }}
{{- $secret := include "longhaul.credentials" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $secret }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
  annotations:
    {{- include "longhaul.hook" . | nindent 4 }}
    helm.sh/hook-weight: "-1"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $secret }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
  annotations:
    {{- include "longhaul.hook" . | nindent 4 }}
    helm.sh/hook-weight: "-1"
rules:
  # Kubernetes cannot limit the right to create objects to one name.
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [secrets], resourceNames: [{{ $secret }}], verbs: [get, patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $secret }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
  annotations:
    {{- include "longhaul.hook" . | nindent 4 }}
    helm.sh/hook-weight: "-1"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $secret }} }
subjects: [{ kind: ServiceAccount, name: {{ $secret }}, namespace: {{ .Release.Namespace }} }]
---
# Creates the Secret with the certificate of the nodes and the first keys, unless it exists. The Secret stays when the release
# is deleted, as the data does.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $secret }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
  annotations: {{- include "longhaul.hook" . | nindent 4 }}
spec:
  backoffLimit: 3
  # For installations without Helm, which removes it itself.
  ttlSecondsAfterFinished: 60
  template:
    metadata:
      labels: {{- include "longhaul.podLabels" (list . "credentials") | nindent 8 }}
    spec:
      serviceAccountName: {{ $secret }}
      restartPolicy: OnFailure
      {{- include "longhaul.commandPod" . | nindent 6 }}
      containers:
        - name: credentials
          {{- include "longhaul.commandContainer" . | nindent 10 }}
          args:
            - kubernetes
            - credentials
            - --secret={{ $secret }}
            {{- range include "longhaul.hostNames" . | fromYamlArray }}
            - --dns={{ . }}
            {{- end }}
          resources: { requests: { cpu: 50m, memory: 64Mi }, limits: { memory: 256Mi } }
{{- end }}
