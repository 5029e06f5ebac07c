# Scene: listeners
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: own}
spec: {controllerName: istio.io/gateway-controller, description: ours, parametersRef: {group: "", kind: ConfigMap, name: ca, namespace: default}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: door}
spec:
  gatewayClassName: own
  addresses: [{type: IPAddress, value: 127.0.0.1}]
  defaultScope: All
  infrastructure:
    labels: {a: b}
    annotations: {proxy.istio.io/config: "gatewayTopology: {numTrustedProxies: 2}"}
    parametersRef: {group: "", kind: ConfigMap, name: ca}
  allowedListeners: {namespaces: {from: Same}}
  tls:
    backend: {clientCertificateRef: {name: own}}
    frontend:
      default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}], mode: AllowInsecureFallback}}
      perPort: [{port: 8444, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}]
  listeners:
  - name: http
    hostname: a.test
    port: 8080
    protocol: HTTP
    allowedRoutes:
      kinds: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]
      namespaces:
        from: Selector
        selector:
          matchLabels: {kubernetes.io/metadata.name: default}
          matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [default]}]
  - {name: secure, port: 8443, protocol: HTTPS, tls: {mode: Terminate, certificateRefs: [{name: own}], options: {a.test/b: c}}}
  - {name: other, port: 8444, protocol: HTTPS, tls: {certificateRefs: [{group: "", kind: Secret, name: own, namespace: default}]}}
  - {name: ended, port: 8445, protocol: TLS, tls: {mode: Terminate, certificateRefs: [{name: own}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: more}
spec: {parentRef: {name: door}, listeners: [{name: more, hostname: b.test, port: 8081, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web}
spec:
  parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default, name: door, sectionName: http, port: 8080}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: web}
spec:
  targetRefs: [{group: "", kind: Service, name: web, sectionName: http}]
  options: {a.test/b: c}
  validation:
    hostname: a.test
    caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]
    subjectAltNames: [{type: Hostname, hostname: b.test}, {type: URI, uri: "spiffe://a.test/b"}]
# Scene: routes
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: door}
spec:
  gatewayClassName: istio
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
  - {name: tls, port: 8443, protocol: TLS, tls: {mode: Passthrough}}
  - {name: tcp, port: 9000, protocol: TCP}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web}
spec:
  parentRefs: [{name: door}]
  useDefaultGateways: All
  hostnames: [a.test]
  rules:
  - name: first
    matches:
    - path: {type: PathPrefix, value: /a}
      headers: [{type: Exact, name: x-a, value: b}]
      queryParams: [{type: Exact, name: q, value: r}]
      method: GET
    timeouts: {request: 10s, backendRequest: 2s}
    retry: {codes: [503], attempts: 3, backoff: 1s}
    sessionPersistence: {sessionName: s, type: Cookie, absoluteTimeout: 60s, idleTimeout: 30s, cookieConfig: {lifetimeType: Permanent}}
    filters:
    - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-a, value: b}], add: [{name: x-b, value: c}], remove: [x-c]}}
    - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-a, value: b}], add: [{name: x-b, value: c}], remove: [x-c]}}
    - {type: URLRewrite, urlRewrite: {hostname: b.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /b}}}
    - {type: RequestMirror, requestMirror: {backendRef: {name: web, port: 80}, percent: 20}}
    - {type: RequestMirror, requestMirror: {backendRef: {name: web, port: 80}, fraction: {numerator: 1, denominator: 8}}}
    - type: CORS
      cors: {allowOrigins: ["https://a.test"], allowMethods: [GET], allowHeaders: [x-a], exposeHeaders: [x-b], allowCredentials: true, maxAge: 60}
    - type: ExternalAuth
      externalAuth:
        protocol: HTTP
        backendRef: {name: web, port: 80}
        http: {path: /check, allowedHeaders: [x-a], allowedResponseHeaders: [x-b]}
        forwardBody: {maxSize: 100}
    backendRefs:
    - group: ""
      kind: Service
      namespace: default
      name: web
      port: 80
      weight: 3
      filters: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [x-d]}}]
    - {name: shop, namespace: other, port: 80}
  - matches: [{path: {type: Exact, value: /b}}]
    filters:
    - type: RequestRedirect
      requestRedirect: {scheme: https, hostname: b.test, port: 8443, statusCode: 301, path: {type: ReplaceFullPath, replaceFullPath: /c}}
  - matches: [{path: {value: /c}}]
    filters: [{type: ExternalAuth, externalAuth: {protocol: GRPC, backendRef: {name: web, port: 80}, grpc: {allowedHeaders: [x-a]}}}]
    sessionPersistence: {type: Header}
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {value: /e}}]
    sessionPersistence: {type: Cookie, absoluteTimeout: 60s, cookie: {name: s, path: /shop, lifetimeType: Permanent}}
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {value: /f}}]
    sessionPersistence: {type: Header, header: {name: x-session}}
    backendRefs: [{name: web, port: 80}]
  - {matches: [{path: {value: /d}}], filters: [{type: ExtensionRef, extensionRef: {group: a.test, kind: B, name: c}}]}
---
{apiVersion: v1, kind: Service, metadata: {name: shop, namespace: other}, spec: {ports: [{name: http, port: 80}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {name: shop, namespace: other}
spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service, name: shop}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: web}
spec:
  parentRefs: [{name: door}]
  hostnames: [b.test]
  rules:
  - name: first
    matches: [{method: {type: Exact, service: a.B, method: C}, headers: [{name: x-a, value: b}]}]
    filters: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [x-d]}}]
    sessionPersistence: {sessionName: s, type: Header}
    backendRefs: [{name: web, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: web}
spec: {parentRefs: [{name: door}], hostnames: [c.test], rules: [{name: first, backendRefs: [{name: web, port: 443, weight: 2}, {name: web, port: 9000}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {name: web}
spec: {parentRefs: [{name: door}], rules: [{name: first, backendRefs: [{name: web, port: 443, weight: 2}, {name: web, port: 9000}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata: {name: web}
spec: {parentRefs: [{name: datagrams}], rules: [{name: first, backendRefs: [{name: dns, port: 53, weight: 2}, {name: dns, port: 54}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: datagrams}
spec: {gatewayClassName: istio, listeners: [{name: dns, port: 53, protocol: UDP}]}
---
apiVersion: v1
kind: Service
metadata: {name: dns}
spec: {selector: {app: web}, ports: [{name: a, port: 53, targetPort: 8080, protocol: UDP}, {name: b, port: 54, protocol: UDP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: web}
spec: {targetRefs: [{group: "", kind: Service, name: web}], validation: {hostname: a.test, wellKnownCACertificates: System}}
