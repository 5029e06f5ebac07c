# One node on each Kubernetes host. It needs the ConfigMap and the Secret that docs/tasks/capture.md describes, and your image's name.
apiVersion: v1
kind: Namespace
metadata:
  name: mesh-system
  labels:
    pod-security.kubernetes.io/enforce: privileged
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: mesh-node
  namespace: mesh-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: mesh-node
  # A voter is back before the next one goes.
  minReadySeconds: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mesh-node
    spec:
      hostNetwork: true
      hostPID: true
      automountServiceAccountToken: false
      enableServiceLinks: false
      priorityClassName: system-node-critical
      nodeSelector:
        kubernetes.io/os: linux
      containers:
        - name: mesh-node
          image: localhost/mesh-node
          imagePullPolicy: IfNotPresent
          # It runs the node of the cluster file that has this host's address.
          command: [/usr/bin/mesh-node, start]
          env:
            - name: MESH_CONFIG
              value: /etc/mesh/cluster/cluster.json
          securityContext:
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              # SYS_ADMIN and SYS_PTRACE let `mesh-node attach --pid` enter a pod's network.
              add: [NET_ADMIN, NET_BIND_SERVICE, SYS_ADMIN, SYS_PTRACE]
          readinessProbe:
            httpGet: {path: /healthz/ready, port: 15021}
          livenessProbe:
            httpGet: {path: /healthz/live, port: 15021}
            failureThreshold: 6
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          volumeMounts:
            - {name: cluster, mountPath: /etc/mesh/cluster, readOnly: true}
            - {name: secret, mountPath: /etc/mesh/secret, readOnly: true}
            - {name: data, mountPath: /var/lib/mesh}
      volumes:
        - name: cluster
          configMap: {name: mesh-node}
        - name: secret
          secret: {secretName: mesh-node, defaultMode: 0400}
        - name: data
          hostPath: {path: /var/lib/mesh, type: DirectoryOrCreate}
