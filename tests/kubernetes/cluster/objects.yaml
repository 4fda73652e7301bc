# What the cluster has from the beginning.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: directories, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: longhaul.test/directories
allowVolumeExpansion: true
# As with local disks and those of clouds: a claim stays pending until a pod uses it.
volumeBindingMode: WaitForFirstConsumer
---
# Lets kubectl read logs and run commands in pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: api-server-to-kubelet}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kubelet-api-admin"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: kube-apiserver-kubelet-client}]
---
# Several installations share one small machine. With the CPU and the memory that their pods request, some would stay pending.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: small-requests}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]
  reinvocationPolicy: Never
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >
          Object{spec: Object.spec{
            containers: object.spec.containers.map(it, Object.spec.containers{
              name: it.name,
              resources: Object.spec.containers.resources{requests: {"cpu": "1m", "memory": "1Mi"}}}),
            initContainers: object.spec.?initContainers.orValue([]).map(it, Object.spec.initContainers{
              name: it.name,
              resources: Object.spec.initContainers.resources{requests: {"cpu": "1m", "memory": "1Mi"}}})}}
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: small-requests}
spec: {policyName: small-requests}
---
# Shows that pods run.
apiVersion: v1
kind: Pod
metadata: {name: probe, namespace: kube-system}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: pause, image: "localhost/pause:1"}]
