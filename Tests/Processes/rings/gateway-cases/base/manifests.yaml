# What the cases of this folder have in common. Secrets and ConfigMaps are made by gateway_backends.py, in this namespace.
apiVersion: v1
kind: Service
metadata: {name: one, namespace: gateway-conformance-infra}
spec:
  selector: {app: one}
  ports:
  - {name: http, port: 8080, targetPort: 3000}
  - {name: second, port: 8081, targetPort: 3001, appProtocol: kubernetes.io/h2c}
---
apiVersion: v1
kind: Service
metadata: {name: two, namespace: gateway-conformance-infra}
spec:
  selector: {app: two}
  ports: [{name: http, port: 8080, targetPort: 3000}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: one, namespace: gateway-conformance-infra}
spec:
  template:
    metadata: {labels: {app: one}}
    spec: {containers: [{name: one, image: echo, env: [{name: TLS_SERVER_CERT, value: written-by-the-runner}]}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: two, namespace: gateway-conformance-infra}
spec:
  template:
    metadata: {labels: {app: two}}
    spec: {containers: [{name: two, image: echo}]}
