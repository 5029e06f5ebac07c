# Scene: logins
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: door}
spec: {gatewayClassName: istio, listeners: [{name: http, port: 8090, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: provider}
spec:
  targetRefs: [{group: "", kind: Service, name: web}]
  validation: {hostname: id.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
---
apiVersion: v1
kind: Secret
metadata: {name: credentials}
stringData: {client-id: a, client-secret: b, .htpasswd: "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: people}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: door, sectionName: http}]
  oidc:
    provider:
      issuer: https://id.test
      authorizationEndpoint: https://id.test/authorize
      tokenEndpoint: https://id.test/token
      endSessionEndpoint: https://id.test/end
      backendRefs: [{name: web}]
    clientID: door
    clientSecret: {name: credentials}
    scopes: [email]
    resources: ["https://shop.test"]
    redirectURL: https://shop.test/back
    logoutPath: /leave
    cookieDomain: shop.test
    cookieConfig: {sameSite: Strict}
    refreshToken: false
    defaultTokenTTL: 60s
    defaultRefreshTokenTTL: 1h
    csrfTokenTTL: 60s
    forwardAccessToken: true
    forwardIDToken: {header: x-id}
    passThroughAuthHeader: true
    denyRedirect: {headers: [{name: x-script, type: Prefix, value: a}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: programs}
spec:
  targetRef: {kind: Gateway, name: door}
  oidc:
    provider: {issuer: "https://id.test", backendSettings: {retry: {numRetries: 1}}}
    clientIDRef: {name: credentials}
    clientSecret: {name: credentials}
    cookieNames: {idToken: id}
    disableTokenEncryption: true
  basicAuth: {users: {name: credentials}, forwardUsernameHeader: x-user}
  apiKeyAuth:
    credentialRefs: [{name: credentials}]
    extractFrom: [{headers: [x-key]}, {params: [key]}, {cookies: [key]}]
    forwardClientIDHeader: x-client
    sanitize: true
