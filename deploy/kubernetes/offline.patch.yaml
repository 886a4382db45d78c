# Keeps the pods and their volumes without running nodes, for `tidemark restore` and `tidemark doctor`.
spec:
  template:
    spec:
      containers:
        - name: tidemark
          command: [sleep, infinity]
          args: null
          startupProbe: null
          livenessProbe: null
