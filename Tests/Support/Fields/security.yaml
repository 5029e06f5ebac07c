# Scene: authorization
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  action: DENY
  rules:
  - from:
    - source:
        principals: [cluster.local/ns/a/sa/b]
        notPrincipals: [cluster.local/ns/a/sa/c]
        requestPrincipals: [a/b]
        notRequestPrincipals: [a/c]
        namespaces: [a]
        notNamespaces: [b]
        ipBlocks: [10.0.0.0/8]
        notIpBlocks: [10.1.0.0/16]
        remoteIpBlocks: [10.0.0.0/8]
        notRemoteIpBlocks: [10.1.0.0/16]
    - source: {serviceAccounts: [a/b], notServiceAccounts: [a/c], trustDomains: [a.test], notTrustDomains: [b.test]}
    to:
    - operation:
        {hosts: [a.test], notHosts: [b.test], ports: ["80"], notPorts: ["81"], methods: [GET], notMethods: [PUT], paths: [/a], notPaths: [/b]}
    when: [{key: "request.headers[x-a]", values: [b], notValues: [c]}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: asked}
spec: {targetRefs: [{kind: Service, name: web}], action: CUSTOM, provider: {name: sessions}, rules: [{}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: single}
spec: {targetRef: {kind: Service, name: web}, rules: [{}]}
# Scene: authentication
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: web}
spec: {selector: {matchLabels: {app: web}}, mtls: {mode: STRICT}, portLevelMtls: {"8080": {mode: PERMISSIVE}}}
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules:
  - issuer: a
    audiences: [b]
    jwksUri: https://a.test/keys
    timeout: 3s
    fromHeaders: [{name: x-token, prefix: "Token "}]
    fromParams: [token]
    fromCookies: [token]
    forwardOriginalToken: true
    outputPayloadToHeader: x-payload
    outputClaimToHeaders: [{header: x-user, claim: sub}]
    spaceDelimitedClaims: [roles]
    presence: REQUIRED
  - {issuer: b, jwks: '{"keys": []}'}
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: service}
spec: {targetRefs: [{kind: Service, name: web}], jwtRules: [{issuer: c, jwks_uri: "https://c.test/keys"}]}
