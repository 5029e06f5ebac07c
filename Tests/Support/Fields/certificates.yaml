# Scene: certificates
apiVersion: cert-manager.io/v1
kind: ClusterIssuer
metadata: {name: public}
spec:
  acme:
    server: https://ca1.test/directory
    email: a@shop.test
    privateKeySecretRef: {name: account, key: own.key}
    disableAccountKeyGeneration: true
    caBundle: MTIz
    skipTLSVerify: true
    externalAccountBinding: {keyID: one, keySecretRef: {name: binding, key: secret}}
    profile: tlsserver
    preferredChain: Root 1
    renewalInformationSource: None
    solvers:
    - selector: {dnsNames: [shop.test], dnsZones: [shop.test], matchLabels: {tier: front}}
      waitInsteadOfSelfCheck: 5s
      http01: {ingress: {ingressClassName: istio}}
    - http01: {gatewayHTTPRoute: {parentRefs: [{name: shop}]}}
    - dns01:
        cnameStrategy: Follow
        nameservers: ["192.0.2.1:53"]
        rfc2136: {nameserver: 192.0.2.2, tsigKeyName: acme, tsigAlgorithm: HMACSHA256, tsigSecretSecretRef: {name: tsig, key: secret}, protocol: UDP}
    - dns01: {webhook: {groupName: acme.shop.test, solverName: registrar, config: {zone: one}}}
---
{apiVersion: cert-manager.io/v1, kind: Issuer, metadata: {name: own}, spec: {selfSigned: {}}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: shop}
spec:
  secretName: shop
  issuerRef: {group: cert-manager.io, kind: ClusterIssuer, name: public}
  dnsNames: [shop.test]
  ipAddresses: [192.0.2.3]
  commonName: www.shop.test
  privateKey: {algorithm: ECDSA, size: 384, encoding: PKCS8, rotationPolicy: Never}
  renewBefore: 100h
  secretTemplate: {labels: {team: shop}, annotations: {note: one}}
  duration: 2160h
  usages: [server auth]
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: early}
spec: {secretName: early, issuerRef: {kind: ClusterIssuer, name: public}, dnsNames: [early.test], renewBeforePercentage: 50}
