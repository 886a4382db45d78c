# Lets cert-manager write the Secret tidemark-tls. Every certificate of this CA can act as a member, so use it for nothing else.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: { name: tidemark-self-signed, namespace: tidemark }
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: tidemark-ca, namespace: tidemark }
spec:
  isCA: true
  commonName: Tidemark CA
  duration: 87600h
  privateKey: { algorithm: ECDSA, rotationPolicy: Never }
  secretName: tidemark-ca
  issuerRef: { name: tidemark-self-signed }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: { name: tidemark, namespace: tidemark }
spec:
  ca: { secretName: tidemark-ca }
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: tidemark-tls, namespace: tidemark }
spec:
  dnsNames: [tidemark, tidemark.tidemark.svc, "*.tidemark-peers.tidemark.svc.cluster.local", localhost]
  usages: [digital signature, server auth, client auth]
  duration: 8760h
  privateKey: { algorithm: ECDSA }
  secretName: tidemark-tls
  issuerRef: { name: tidemark }
