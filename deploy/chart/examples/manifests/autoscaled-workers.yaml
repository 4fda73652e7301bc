# Workers that KEDA starts when there is work and removes when there is none. Replace the image, then apply this file with
# kubectl. docs/operate/autoscaling.md explains the trigger, and docs/operate/kubernetes.md shows how to create the Secret `shop`.
apiVersion: apps/v1
kind: Deployment
metadata: { name: shop-workers }
spec:
  # KEDA sets the number of replicas.
  selector: { matchLabels: { app: shop-workers } }
  template:
    metadata: { labels: { app: shop-workers } }
    spec:
      # Allow enough time for your longest activity. If a worker exits before an activity finishes, the activity runs again.
      terminationGracePeriodSeconds: 300
      containers:
        - name: worker
          image: registry.example/shop-workers:1
          env:
            - name: DURABLE_TASK_SCHEDULER_CONNECTION_STRING
              value: Endpoint=https://longhaul.default:8080;TaskHub=default;Authentication=ManagedIdentity
            - name: IDENTITY_ENDPOINT
              value: https://longhaul.default:8080/identity/token
            - name: IDENTITY_HEADER
              valueFrom: { secretKeyRef: { name: shop, key: key } }
            # These are for Python. docs/operate/security.md lists the variables that other languages use to trust a CA.
            - { name: GRPC_DEFAULT_SSL_ROOTS_FILE_PATH, value: /var/run/longhaul/ca.crt }
            - { name: REQUESTS_CA_BUNDLE, value: /var/run/longhaul/ca.crt }
          volumeMounts:
            - { name: longhaul, mountPath: /var/run/longhaul, readOnly: true }
      volumes:
        - name: longhaul
          secret: { secretName: shop, items: [{ key: ca.crt, path: ca.crt }] }
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata: { name: longhaul }
spec:
  # With a CA certificate, KEDA connects over TLS.
  secretTargetRef: [{ parameter: caCert, name: shop, key: ca.crt }]
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: { name: shop-workers }
spec:
  scaleTargetRef: { name: shop-workers }
  minReplicaCount: 0
  maxReplicaCount: 20
  cooldownPeriod: 300
  triggers:
    - type: external-push
      authenticationRef: { name: longhaul }
      metadata:
        scalerAddress: longhaul.default:8080
        taskhubName: default
        # If you run several versions side by side, count only the work for these workers:
        # version: "1.0"
        # Work items per worker.
        maxConcurrentWorkItemsCount: "10"
        # The environment variable above. KEDA authenticates with its value.
        keyFromEnv: IDENTITY_HEADER
