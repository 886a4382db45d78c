apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tidemark
spec:
  serviceName: tidemark-peers
  replicas: 3
  ordinals: { start: 1 }
  # The initial members wait for each other.
  podManagementPolicy: Parallel
  # Kubernetes' own rolling update stops a pod although another one is down. restart-pods.sh asks the disruption budget.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: { app.kubernetes.io/name: tidemark }
  template:
    metadata:
      labels: { app.kubernetes.io/name: tidemark }
    spec:
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: tidemark }
      containers:
        - name: tidemark
          image: tidemark
          args: [server]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: TIDEMARK_CLUSTER_NODE_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - { name: PEERS, value: "tidemark-peers.$(POD_NAMESPACE).svc.cluster.local" }
            # This identifies the cluster. Keep it when you change the number of replicas.
            - name: TIDEMARK_CLUSTER_INITIAL_MEMBERS
              value: 1=tidemark-1.$(PEERS):7401,2=tidemark-2.$(PEERS):7401,3=tidemark-3.$(PEERS):7401
            - { name: TIDEMARK_PEER_LISTEN, value: "$(POD_NAME).$(PEERS):7401" }
            - { name: TIDEMARK_ADVERTISE, value: "$(POD_NAME).$(PEERS):7400" }
            - { name: TIDEMARK_HTTP_HOSTS, value: "tidemark,tidemark.$(POD_NAMESPACE).svc" }
            - { name: TIDEMARK_CONFIG, value: /etc/tidemark/tidemark.toml }
            # With these, commands in `kubectl exec` call this node as its administrator.
            - { name: TIDEMARK_URL, value: "https://$(TIDEMARK_ADVERTISE)" }
            - { name: TIDEMARK_CA, value: /etc/tidemark-tls/ca.crt }
            - { name: TIDEMARK_TOKEN_FILE, value: /var/lib/tidemark/data/admin.token }
          ports:
            - { name: clients, containerPort: 7400 }
            - { name: peers, containerPort: 7401 }
            - { name: metrics, containerPort: 7409 }
          startupProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /livez }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /livez }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: "/readyz?quorum" }
            # The leader may reach a new pod while the other members still have its old address, which DNS caches for 30 s.
            initialDelaySeconds: 30
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: { cpu: "2", memory: 4Gi }
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/tidemark }
            - { name: configuration, mountPath: /etc/tidemark }
            - { name: tls, mountPath: /etc/tidemark-tls }
            - { name: archive, mountPath: /etc/tidemark-archive }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: configuration, configMap: { name: tidemark } }
        - { name: tls, secret: { secretName: tidemark-tls } }
        - { name: archive, secret: { secretName: tidemark-archive, optional: true } }
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidemark
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: tidemark }
