# A service, and another one in a namespace of its own.
apiVersion: v1
kind: Service
metadata: {name: web, namespace: provider}
spec:
  selector: {app: web}
  ports: [{name: http, port: 80, targetPort: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: stock, namespace: warehouse}
spec:
  selector: {app: stock}
  ports: [{name: http, port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: provider}
spec:
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: echo-advanced}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: stock, namespace: warehouse}
spec:
  template:
    metadata: {labels: {app: stock}}
    spec: {containers: [{name: stock, image: echo-advanced}]}
