{{- $name := include "longhaul.fullname" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "longhaul.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicaCount }}
  # Nodes form a cluster only together. Updates still replace one pod after the other.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: { partition: {{ .Values.updateStrategy.partition }} }
  persistentVolumeClaimRetentionPolicy:
    whenScaled: {{ .Values.persistence.whenScaled }}
    whenDeleted: {{ .Values.persistence.whenDeleted }}
  selector:
    matchLabels: {{- include "longhaul.nodeSelector" . | nindent 6 }}
  template:
    metadata:
      {{- $labels := include "longhaul.podLabels" (list . "node") | fromYaml }}
      labels: {{- mergeOverwrite $labels (default dict .Values.podLabels) | toYaml | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: longhaul
        # Pods read their configuration from here and not from a ConfigMap. So a pod that fails while others are updated
        # comes back with the configuration that it had.
        longhaul/config: |
          {{- include "longhaul.config" . | trim | nindent 10 }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ include "longhaul.serviceAccount" . }}
      # Variables such as LONGHAUL_PORT would look like settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add 30 .Values.stopping.replicas }}
      securityContext: {{- include "longhaul.podSecurityContext" . | nindent 8 }}
      {{- include "longhaul.scheduling" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- include "longhaul.spread" . | nindent 6 }}
      {{- with .Values.tls.host }}
      # The command line in the pod reaches its own node under the name in the certificate.
      hostAliases: [{ ip: 127.0.0.1, hostnames: [{{ . | quote }}] }]
      {{- end }}
      initContainers:
        {{- with .Values.extraInitContainers }}{{ toYaml . | nindent 8 }}{{ end }}
        # A mistake in the configuration stops an update before its first pod.
        - name: check
          args: [config, check]
          {{- include "longhaul.container" . | nindent 10 }}
        {{- with include "longhaul.restoreArgs" . }}
        - name: restore
          args: {{ . }}
          {{- include "longhaul.container" $ | nindent 10 }}
            {{- if $.Values.restore.claimName }}
            - { name: backups, mountPath: /backups, readOnly: true }
            {{- end }}
        {{- end }}
      containers:
        - name: longhaul
          args: {{ include "longhaul.nodeArgs" . }}
          {{- include "longhaul.container" . | nindent 10 }}
          ports:
            - { name: grpc, containerPort: 8080 }
            - { name: peers, containerPort: 8081 }
            - { name: dashboard, containerPort: 8082 }
            - { name: metrics, containerPort: 9090 }
          # A node may apply a long log before it answers. A standby passes these two probes, and only that of readiness fails.
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 2
          lifecycle:
            preStop:
              exec:
                command: [longhaul, kubernetes, leave, --stateful-set, {{ $name }}, --timeout, {{ .Values.stopping.replicas }}s]
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        - name: settings
          projected:
            # Readable only for the group of the process.
            defaultMode: 0440
            sources:
              - downwardAPI:
                  items:
                    - path: longhaul.toml
                      fieldRef: { fieldPath: "metadata.annotations['longhaul/config']" }
              {{- include "longhaul.clientFiles" . | nindent 14 }}
              {{- if include "longhaul.hasMetricsKey" . }}
              - secret:
                  name: {{ include "longhaul.credentials" . }}
                  items: [{ key: metrics.key, path: metrics.key }]
              {{- end }}
              - secret:
                  name: {{ include "longhaul.certificate" . }}
                  items:
                    - { key: ca.crt, path: ca.crt }
                    - { key: tls.crt, path: tls.crt }
                    - { key: tls.key, path: tls.key }
              {{- with .Values.tls.secretName }}
              - secret:
                  name: {{ . }}
                  items:
                    - { key: tls.crt, path: clients/tls.crt }
                    - { key: tls.key, path: clients/tls.key }
              {{- end }}
              {{- with .Values.backup.existingSecret }}
              # A file and not variables, so that a change of the Secret reaches the running node.
              - secret:
                  name: {{ . }}
                  items: [{ key: credentials, path: backup.env }]
              {{- end }}
        - name: tmp
          emptyDir: {}
        {{- with .Values.restore.claimName }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ . }}, readOnly: true }
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  # The templates of claims cannot be changed, so they get nothing by default, and no common labels.
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- with .Values.persistence.labels }}
        labels: {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .Values.persistence.annotations }}
        annotations: {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.persistence.size }} } }
