# Gives each pod its name, such as tenure-1.tenure.tenure.svc.
apiVersion: v1
kind: Service
metadata:
  name: tenure
spec:
  clusterIP: None
  # The nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tenure
  ports:
    - { name: api, port: 7101 }
    - { name: peer, port: 7102 }
    - { name: redis, port: 6379 }
    - { name: sentinel, port: 26379 }
    - { name: http, port: 7180 }
---
# One address for clients: it leads to any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: tenure-client
spec:
  selector:
    app.kubernetes.io/name: tenure
  ports:
    - { name: api, port: 7101 }
    - { name: redis, port: 6379 }
    - { name: sentinel, port: 26379 }
    - { name: http, port: 7180 }
