# Scene: services
apiVersion: v1
kind: Service
metadata: {name: near}
spec:
  selector: {app: web}
  sessionAffinity: ClientIP
  clusterIP: 10.96.0.5
  clusterIPs: ["fd00::5"]
  trafficDistribution: PreferClose
  ports: [{name: http-a, port: 80, targetPort: 8080}, {name: second, port: 81, appProtocol: grpc}, {name: third, port: 53, protocol: UDP}]
---
apiVersion: v1
kind: Service
metadata: {name: sticky}
spec:
  selector: {app: web}
  sessionAffinity: ClientIP
  sessionAffinityConfig: {clientIP: {timeoutSeconds: 60}}
  ports: [{name: http, port: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: alias}
spec: {type: ExternalName, externalName: a.test, ports: [{name: http, port: 80}]}
# Scene: endpoints
{apiVersion: v1, kind: Service, metadata: {name: listed}, spec: {ports: [{name: http, port: 80}, {name: tcp, port: 81}]}}
---
apiVersion: v1
kind: Endpoints
metadata: {name: listed}
subsets: [{addresses: [{ip: 192.0.2.1}], notReadyAddresses: [{ip: 192.0.2.2}], ports: [{name: http, port: 8080}, {name: tcp, port: 8081}]}]
---
{apiVersion: v1, kind: Service, metadata: {name: sliced}, spec: {ports: [{name: http, port: 80}, {name: tcp, port: 81}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: sliced, labels: {kubernetes.io/service-name: sliced}}
addressType: IPv4
endpoints: [{addresses: [192.0.2.3], conditions: {ready: true}, zone: b}]
ports: [{name: http, port: 8080}, {name: tcp, port: 8081}]
# Scene: names
{apiVersion: v1, kind: Service, metadata: {name: six}, spec: {ipFamilies: [IPv6], ports: [{name: http, port: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: both}, spec: {ipFamilyPolicy: PreferDualStack, ports: [{name: http, port: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: peers}, spec: {clusterIP: None, publishNotReadyAddresses: true}}
---
{apiVersion: v1, kind: Endpoints, metadata: {name: peers}, subsets: [{notReadyAddresses: [{ip: 192.0.2.2, hostname: first}]}]}
# Scene: ingress
{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: own}, spec: {controller: istio.io/ingress-controller, parameters: {kind: A, name: b}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  ingressClassName: own
  defaultBackend: {service: {name: web, port: {name: http}}}
  tls: [{hosts: [a.test], secretName: own}]
  rules:
  - host: a.test
    http:
      paths:
      - {path: /a, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
      - {path: /b, pathType: Exact, backend: {resource: {kind: Bucket, name: b}}}
