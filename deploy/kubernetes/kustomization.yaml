# A secured cluster of three nodes. See docs/operations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tidemark
resources: [services.yaml, statefulset.yaml, backup.yaml]
configMapGenerator:
  - name: tidemark
    files: [tidemark.toml]
images:
  - name: tidemark
    newName: tidemark
    newTag: 0.1.0
