apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: named, namespace: gateway-conformance-infra}
spec:
  gatewayClassName: "{GATEWAY_CLASS_NAME}"
  addresses: [{value: PLACEHOLDER_USABLE_ADDRS}]
  listeners:
  - {name: one, port: 443, protocol: HTTPS, hostname: one.org, tls: {certificateRefs: [{name: tls-validity-checks-certificate}]}}
  - {name: passed, port: 8443, protocol: TLS, hostname: abc.example.com, tls: {mode: Passthrough}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: named, namespace: gateway-conformance-infra}
spec:
  parentRefs: [{name: named, sectionName: one}]
  rules: [{backendRefs: [{name: one, port: 8080}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: named, namespace: gateway-conformance-infra}
spec:
  parentRefs: [{name: named, sectionName: passed}]
  hostnames: [abc.example.com]
  rules: [{backendRefs: [{name: one-tls, port: 443}]}]
---
apiVersion: v1
kind: Service
metadata: {name: one-tls, namespace: gateway-conformance-infra}
spec:
  selector: {app: one}
  ports: [{name: tls, port: 443, targetPort: 8443}]
