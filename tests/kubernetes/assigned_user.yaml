# What OpenShift's policy `restricted-v2` does about users, for namespaces with the label `longhaul.test/user`: a pod that names no
# user and no group for its volumes gets those of the namespace, and a pod that names others is refused.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: { name: assigned-user }
spec:
  matchConstraints:
    namespaceSelector: { matchLabels: { longhaul.test/user: assigned } }
    resourceRules: [{ apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE] }]
  reinvocationPolicy: Never
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >
          Object{spec: Object.spec{securityContext: Object.spec.securityContext{
            runAsUser: object.spec.?securityContext.?runAsUser.orValue(1000660000),
            fsGroup: object.spec.?securityContext.?fsGroup.orValue(1000660000)}}}
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: { name: assigned-user }
spec: { policyName: assigned-user }
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: assigned-user }
spec:
  matchConstraints:
    namespaceSelector: { matchLabels: { longhaul.test/user: assigned } }
    resourceRules: [{ apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE] }]
  validations:
    - message: only the user and the group of the namespace are allowed
      expression: >
        object.spec.securityContext.runAsUser == 1000660000 && object.spec.securityContext.fsGroup == 1000660000
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: assigned-user }
spec: { policyName: assigned-user, validationActions: [Deny] }
