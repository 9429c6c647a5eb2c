# Three nodes with TLS, for Kubernetes 1.31 or later. Create the namespace and the Secret `tenure` first: see README.md here.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

# The addresses in the node files and in statefulset.yaml contain the namespace.
namespace: tenure

resources:
  - statefulset.yaml
  - services.yaml
  - disruption-budget.yaml
  - network-policy.yaml
  - backup.yaml

labels:
  - pairs:
      app.kubernetes.io/name: tenure

configMapGenerator:
  - name: tenure
    files:
      - tenure-1.toml
      - tenure-2.toml
      - tenure-3.toml
    options:
      # A changed file must not restart the pods: while one node is being replaced, that would stop a second one.
      disableNameSuffixHash: true
