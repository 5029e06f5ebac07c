# What every scene of FieldEffectTests stands in. Its workloads: web v1 here and v2 on another node, and the node's gateway.
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{name: http, port: 80, targetPort: 8080}, {name: tcp, port: 9000}, {name: tls, port: 443}]
---
{apiVersion: v1, kind: Secret, metadata: {name: own, namespace: istio-system}, stringData: {tls.crt: a, tls.key: b, ca.crt: c}}
---
{apiVersion: v1, kind: Secret, metadata: {name: other, namespace: istio-system}, stringData: {tls.crt: d, tls.key: e, ca.crt: f}}
---
apiVersion: v1
kind: Secret
metadata: {name: own}
type: kubernetes.io/tls
stringData:
  tls.crt: "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
  tls.key: "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"
---
{apiVersion: v1, kind: Secret, metadata: {name: registry}, stringData: {.dockerconfigjson: '{"auths": {}}'}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: ca}
data: {ca.crt: "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"}
---
{apiVersion: v1, kind: Service, metadata: {name: helper}, spec: {ports: [{name: http, port: 80}]}}
