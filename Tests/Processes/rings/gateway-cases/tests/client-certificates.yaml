apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: careful, namespace: gateway-conformance-infra}
spec:
  gatewayClassName: "{GATEWAY_CLASS_NAME}"
  listeners:
  - {name: main, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls-validity-checks-certificate}]}}
  - {name: other, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: tls-validity-checks-certificate}]}}
  - {name: lenient, port: 9443, protocol: HTTPS, tls: {certificateRefs: [{name: tls-validity-checks-certificate}]}}
  tls:
    frontend:
      default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: tls-validity-checks-ca-certificate}]}}
      perPort:
      - port: 8443
        tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: tls-validity-checks-per-port-ca-certificate}]}}
      - port: 9443
        tls:
          validation:
            mode: AllowInsecureFallback
            caCertificateRefs: [{group: "", kind: ConfigMap, name: tls-validity-checks-ca-certificate}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: careful, namespace: gateway-conformance-infra}
spec:
  parentRefs: [{name: careful}]
  rules: [{backendRefs: [{name: one, port: 8080}]}]
