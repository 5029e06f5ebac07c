# Scene: moving addresses
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: door, namespace: metallb-system, labels: {use: door}}
spec:
  addresses: [192.0.2.0/24, 203.0.113.0/24]
  autoAssign: true
  avoidBuggyIPs: true
  serviceAllocation:
    priority: 5
    namespaces: [default]
    serviceSelectors: [{matchLabels: {a: b}}]
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: side, namespace: metallb-system}
spec:
  addresses: [198.51.100.10-198.51.100.20]
  serviceAllocation: {namespaceSelectors: [{matchLabels: {kubernetes.io/metadata.name: default}}]}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: door, namespace: metallb-system}
spec:
  ipAddressPools: [side]
  ipAddressPoolSelectors: [{matchLabels: {use: door}}]
  interfaces: [eth1]
  nodeSelectors: [{matchLabels: {kubernetes.io/hostname: n1}}]
  serviceSelectors: [{matchLabels: {a: b}}]
  preferredNodeSelectors: [{weight: 1}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: door}
spec:
  gatewayClassName: istio
  addresses: [{value: 192.0.2.100}, {value: 192.0.2.255}, {value: 198.51.100.20}]
  infrastructure: {labels: {a: b}}
  listeners: [{name: http, port: 8080, protocol: HTTP}]
