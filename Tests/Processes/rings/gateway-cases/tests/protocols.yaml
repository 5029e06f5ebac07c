apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: plain, namespace: gateway-conformance-infra}
spec:
  gatewayClassName: "{GATEWAY_CLASS_NAME}"
  listeners:
  - {name: http, port: 80, protocol: HTTP}
  - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls-validity-checks-certificate}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: plain, namespace: gateway-conformance-infra}
spec:
  parentRefs: [{name: plain}]
  rules:
  - matches: [{path: {value: /h2c}}]
    backendRefs: [{name: one, port: 8081}]
  - matches: [{path: {value: /copied}}]
    filters: [{type: RequestMirror, requestMirror: {percent: 20, backendRef: {name: two, port: 8080}}}]
    backendRefs: [{name: one, port: 8080}]
  - backendRefs: [{name: one, port: 8080}]
