# No ReferenceGrant: clients of the mesh may call each of these services themselves.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: own-way, namespace: consumer}
spec:
  parentRefs: [{group: "", kind: Service, name: web, namespace: provider, port: 80}]
  rules: [{backendRefs: [{name: web, namespace: provider, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: to-stock, namespace: provider}
spec:
  parentRefs: [{group: "", kind: Service, name: web, port: 80}]
  rules:
  - filters: [{type: RequestMirror, requestMirror: {backendRef: {name: web, port: 80}}}]
    backendRefs: [{name: stock, namespace: warehouse, port: 80}]
