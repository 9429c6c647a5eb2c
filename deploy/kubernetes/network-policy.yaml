# Limits incoming connections. Outgoing ones stay open: the addresses of exchanges change.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tenure
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tenure
  policyTypes: [Ingress]
  ingress:
    # The nodes reach every port of each other.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: tenure
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: tenure-backup
      ports:
        - port: 7101
    # Bots and monitors in a namespace with this label reach every port but that of the peers.
    - from:
        - namespaceSelector:
            matchLabels:
              tenure-client: "true"
      ports:
        - port: 7101
        - port: 6379
        - port: 26379
        - port: 7180
