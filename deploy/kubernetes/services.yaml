apiVersion: v1
kind: Service
metadata:
  name: tidemark
spec:
  selector: { app.kubernetes.io/name: tidemark }
  ports:
    - { name: clients, port: 7400 }
---
apiVersion: v1
kind: Service
metadata:
  name: tidemark-peers
  labels: { app.kubernetes.io/name: tidemark }
spec:
  clusterIP: None
  # A node becomes ready only after it has reached the others.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: tidemark }
  ports:
    - { name: clients, port: 7400 }
    - { name: peers, port: 7401 }
    - { name: metrics, port: 7409 }
