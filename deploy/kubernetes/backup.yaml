apiVersion: batch/v1
kind: CronJob
metadata:
  name: tidemark-backup
spec:
  schedule: 0 3 * * *
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A job that hangs must not block the next one.
      activeDeadlineSeconds: 82800
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: tidemark
              args: [backup, --to-dir=/backups, --keep=7]
              env:
                - { name: TIDEMARK_URL, value: "https://tidemark:7400" }
                - { name: TIDEMARK_CA, value: /etc/tidemark-tls/ca.crt }
                - { name: TIDEMARK_TOKEN_FILE, value: /etc/tidemark-backup/token }
              resources:
                requests: { cpu: 250m, memory: 256Mi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: ca, mountPath: /etc/tidemark-tls }
                - { name: token, mountPath: /etc/tidemark-backup }
          volumes:
            - { name: backups, persistentVolumeClaim: { claimName: tidemark-backups } }
            - { name: ca, secret: { secretName: tidemark-tls, items: [{ key: ca.crt, path: ca.crt }] } }
            - { name: token, secret: { secretName: tidemark-backup } }
---
# Scale it to 1 to copy backups out of their claim.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidemark-backups
spec:
  replicas: 0
  selector:
    matchLabels: { app.kubernetes.io/name: tidemark-backups }
  template:
    metadata:
      labels: { app.kubernetes.io/name: tidemark-backups }
    spec:
      terminationGracePeriodSeconds: 1
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: reader
          image: tidemark
          command: [sleep, infinity]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: backups, mountPath: /backups, readOnly: true }
      volumes:
        - { name: backups, persistentVolumeClaim: { claimName: tidemark-backups } }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: tidemark-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 80Gi }
