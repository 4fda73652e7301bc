# Pods sign in with the tokens of their service accounts, so that there are no keys to distribute. Their namespaces decide
# what they may do. manifests/signed-in-program.yaml shows such a pod.
config:
  hubs: { create: [default, orders] }
auth:
  kubernetes:
    grants:
      - { serviceAccount: "shop:*", role: contributor, hubs: ["orders*"] }
      - { serviceAccount: "reports:nightly", role: reader }
