# Scene: HTTP routes
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web}
spec:
  hosts: [web]
  exportTo: [default]
  http:
  - name: first
    match:
    - name: one
      uri: {prefix: /a}
      ignoreUriCase: true
      scheme: {exact: http}
      method: {exact: GET}
      authority: {regex: w.*}
      headers: {x-a: {exact: b}}
      withoutHeaders: {x-c: {prefix: d}}
      queryParams: {q: {exact: r}}
      port: 80
      sourceLabels: {app: web}
      sourceNamespace: default
      statPrefix: counted
    - {uri: {prefix: /h}, gateways: [mesh]}
    route:
    - destination: {host: web, subset: v1, port: {number: 80}}
      weight: 60
      headers: {request: {set: {x-a: b}, add: {x-b: c}, remove: [x-c]}, response: {set: {x-a: b}, add: {x-b: c}, remove: [x-c]}}
    - {destination: {host: web, port: {number: 80}}, weight: 40}
    headers: {request: {set: {x-d: b}, add: {x-e: c}, remove: [x-f]}, response: {set: {x-d: b}, add: {x-e: c}, remove: [x-f]}}
    rewrite: {uri: /b, authority: other.test}
    timeout: 5s
    retries: {attempts: 3, perTryTimeout: 2s, retryOn: 5xx, retryRemoteLocalities: true, retryIgnorePreviousHosts: false, backoff: 1s}
    fault: {delay: {fixedDelay: 1s, percentage: {value: 10}}, abort: {httpStatus: 503, percentage: {value: 20}}}
    mirror: {host: web, subset: v1, port: {number: 80}}
    mirrorPercentage: {value: 30}
    corsPolicy:
      allowOrigins: [{exact: "https://a.test"}]
      allowMethods: [GET]
      allowHeaders: [x-a]
      exposeHeaders: [x-b]
      maxAge: 60s
      allowCredentials: true
      unmatchedPreflights: IGNORE
  - match: [{uri: {exact: /b}}]
    route: [{destination: {host: web, port: {number: 80}}}]
    rewrite: {uriRegexRewrite: {match: ^/b, rewrite: /c}}
    fault: {delay: {fixedDelay: 1s, percent: 10}, abort: {grpcStatus: UNAVAILABLE, percentage: {value: 20}}}
    mirrors: [{destination: {host: web, subset: v1, port: {number: 80}}, percentage: {value: 5}}]
    corsPolicy: {allowOrigin: ["https://a.test"]}
  - {match: [{uri: {regex: /c.*}}], redirect: {uri: /d, authority: other.test, scheme: https, port: 8443, redirectCode: 302}}
  - {match: [{uri: {prefix: /d}}], redirect: {prefixRewrite: /e, derivePort: FROM_REQUEST_PORT}}
  - {match: [{uri: {prefix: /e}}], directResponse: {status: 200, body: {string: hello}}}
  - {match: [{uri: {prefix: /f}}], directResponse: {status: 200, body: {bytes: aGVsbG8=}}}
  - {match: [{uri: {prefix: /g}}], delegate: {name: part, namespace: default}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: part}
spec: {http: [{route: [{destination: {host: web, port: {number: 80}}}], mirror: {host: web, port: {number: 80}}, mirrorPercent: 7}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web}
spec: {host: web, subsets: [{name: v1, labels: {version: v1}}]}
# Scene: opaque routes
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web}
spec:
  hosts: [web.default.svc.cluster.local]
  tls:
  - match:
    - sniHosts: [web.default.svc.cluster.local]
      destinationSubnets: [10.0.0.0/8]
      port: 443
      sourceLabels: {app: web}
      sourceNamespace: default
      gateways: [mesh]
    route:
    - {destination: {host: web, subset: v1, port: {number: 443}}, weight: 60}
    - {destination: {host: web, port: {number: 443}}, weight: 40}
  tcp:
  - match:
    - {destinationSubnets: [10.0.0.0/8], port: 9000, sourceLabels: {app: web}, sourceNamespace: default, gateways: [mesh], sourceSubnet: 10.0.0.0/8}
    route:
    - {destination: {host: web, subset: v1, port: {number: 9000}}, weight: 60}
    - {destination: {host: web, port: {number: 9000}}, weight: 40}
# Scene: server names
{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {name: all}, spec: {hosts: ["*.a.test"], ports: [{number: 443, name: tls, protocol: TLS}]}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: all}
spec: {hosts: ["*.a.test"], tls: [{match: [{sniHosts: [b.a.test]}], route: [{destination: {host: web, port: {number: 443}}}]}]}
# Scene: traffic policy
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web}
spec:
  host: web
  exportTo: [default]
  trafficPolicy:
    loadBalancer:
      simple: ROUND_ROBIN
      warmup: {duration: 10s, minimumPercent: 20, aggression: 2}
      localityLbSetting: {enabled: true, distribute: [{from: local/a/*, to: {local/a/*: 30, local/b/*: 70}}]}
    connectionPool:
      tcp: {maxConnections: 5, connectTimeout: 2s, idleTimeout: 30s, maxConnectionDuration: 60s, tcpKeepalive: {probes: 3, time: 20s, interval: 5s}}
      http:
        http1MaxPendingRequests: 6
        http2MaxRequests: 7
        maxRequestsPerConnection: 8
        maxRetries: 9
        idleTimeout: 40s
        h2UpgradePolicy: UPGRADE
        maxConcurrentStreams: 11
        http2KeepAlive: {interval: 10s, timeout: 3s}
    outlierDetection:
      consecutive5xxErrors: 2
      consecutiveGatewayErrors: 1
      splitExternalLocalOriginErrors: true
      consecutiveLocalOriginFailures: 4
      interval: 3s
      baseEjectionTime: 7s
      maxEjectionPercent: 50
      minHealthPercent: 20
      failurePercentageThreshold: 60
      outlierDetectionHttpErrorCodes: [502]
      consecutiveErrors: 3
    retryBudget: {percent: 30, minRetryConcurrency: 5, budgetInterval: 4s}
    proxyProtocol: {version: V2}
    tls:
      mode: MUTUAL
      clientCertificate: /tls/a.pem
      privateKey: /tls/a.key
      caCertificates: /tls/ca.pem
      caCrl: /tls/crl.pem
      subjectAltNames: [a.test]
      sni: a.test
# Scene: balancing by hash
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web}
spec:
  host: web
  workloadSelector: {matchLabels: {app: web}}
  trafficPolicy:
    loadBalancer:
      consistentHash: {httpCookie: {name: s, path: /, ttl: 60s, attributes: [{name: SameSite, value: Strict}]}, maglev: {tableSize: 101}}
    connectionPool: {http: {useClientProtocol: true}}
    tls: {mode: MUTUAL, credentialName: own}
    tunnel: {protocol: CONNECT, targetHost: a.test, targetPort: 443}
    portLevelSettings:
    - port: {number: 9000}
      loadBalancer: {consistentHash: {useSourceIp: true, minimumRingSize: 64}}
      connectionPool: {tcp: {maxConnections: 3}}
      outlierDetection: {consecutive5xxErrors: 2}
      tls: {mode: SIMPLE, insecureSkipVerify: true}
  subsets:
  - {name: v1, labels: {version: v1}, trafficPolicy: {loadBalancer: {consistentHash: {httpHeaderName: x-a, ringHash: {minimumRingSize: 64}}}}}
  - {name: v2, labels: {version: v2}, trafficPolicy: {loadBalancer: {consistentHash: {httpQueryParameterName: q}}}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web}
spec:
  hosts: [web]
  http:
  - route:
    - {destination: {host: web, subset: v1, port: {number: 80}}, weight: 30}
    - {destination: {host: web, subset: v2, port: {number: 80}}, weight: 30}
    - {destination: {host: web, port: {number: 80}}, weight: 40}
# Scene: names of servers of the mesh
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web}
spec: {host: web, trafficPolicy: {portLevelSettings: [{port: {number: 80}, tls: {mode: ISTIO_MUTUAL, subjectAltNames: [a.test]}}]}}
# Scene: failover
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: far}
spec:
  host: far.test
  trafficPolicy:
    outlierDetection: {consecutive5xxErrors: 2}
    loadBalancer:
      warmupDurationSecs: 10s
      localityLbSetting: {failover: [{from: local, to: east}], failoverPriority: [topology.istio.io/network=own]}
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: far}
spec:
  hosts: [far.test]
  ports: [{number: 80, name: http, protocol: HTTP}]
  resolution: STATIC
  endpoints:
  - {address: 192.0.2.1, locality: east/a, network: own}
  - {address: 192.0.2.2, locality: west/a, network: own}
  - {address: 192.0.2.3, locality: west/a}
# Scene: balancing that is kept
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web}
spec:
  host: web
  trafficPolicy: {loadBalancer: {backendUtilization: {weightUpdatePeriod: 1s}, zoneAwareLbSetting: {enabled: true}}}
# Scene: gateway
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: door}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 8080, name: http, protocol: HTTP}
    hosts: [a.test]
    bind: 127.0.0.2
    name: plain
    defaultEndpoint: 127.0.0.1:80
    tls: {httpsRedirect: true}
  - port: {number: 8443, name: files, protocol: HTTPS}
    hosts: [a.test]
    tls:
      mode: MUTUAL
      serverCertificate: /tls/a.pem
      privateKey: /tls/a.key
      caCertificates: /tls/ca.pem
      caCrl: /tls/crl.pem
      subjectAltNames: [b.test]
      verifyCertificateHash: [aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa]
      verifyCertificateSpki: [AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=]
      minProtocolVersion: TLSV1_2
      maxProtocolVersion: TLSV1_2
      cipherSuites: [ECDHE-RSA-AES128-GCM-SHA256]
      ecdhCurves: [P-256]
      alpnProtocols: [h2]
      insecureSkipVerify: true
  - {port: {number: 8444, name: one, protocol: HTTPS}, hosts: [a.test], tls: {mode: MUTUAL, credentialName: own, caCertCredentialName: other}}
  - {port: {number: 8445, name: two, protocol: HTTPS}, hosts: [a.test], tls: {mode: SIMPLE, credentialNames: [own, other]}}
  - port: {number: 8446, name: list, protocol: HTTPS}
    hosts: [a.test]
    tls:
      mode: MUTUAL
      caCertificates: /tls/ca.pem
      tlsCertificates: [{serverCertificate: /tls/a.pem, privateKey: /tls/a.key, caCertificates: /tls/other.pem}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: door}
spec: {hosts: [a.test], gateways: [door], http: [{route: [{destination: {host: web, port: {number: 80}}}]}]}
# Scene: entries
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: listed}
spec:
  hosts: [listed.test]
  addresses: [192.0.2.10]
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8080}, {number: 81, name: other, protocol: TCP}]
  location: MESH_INTERNAL
  resolution: STATIC
  exportTo: [default]
  subjectAltNames: ["spiffe://cluster.local/ns/default/sa/a"]
  endpoints:
  - {address: 192.0.2.1, ports: {other: 8081}, locality: east/a, weight: 3}
  - {address: 10.0.0.1, serviceAccount: b}
  - {address: 192.0.2.3, labels: {security.istio.io/tlsMode: istio}}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: listed}
spec: {host: listed.test, trafficPolicy: {tls: {mode: SIMPLE, caCertificates: /tls/ca.pem}}}
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: selected}
spec:
  hosts: [selected.test]
  ports: [{number: 80, name: http, protocol: HTTP}]
  location: MESH_INTERNAL
  resolution: STATIC
  workloadSelector: {labels: {app: machine}}
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata: {name: machine}
spec:
  address: 10.0.0.1
  ports: {http: 8080}
  labels: {app: machine}
  locality: east/a
  weight: 3
  serviceAccount: b
  network: own
---
{apiVersion: networking.istio.io/v1, kind: WorkloadEntry, metadata: {name: far}, spec: {address: 192.0.2.2, labels: {app: machine}}}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: selected}
spec:
  host: selected.test
  trafficPolicy:
    outlierDetection: {consecutive5xxErrors: 2}
    loadBalancer: {localityLbSetting: {failoverPriority: [topology.istio.io/network=own]}}
# Scene: sidecar
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: web}
spec:
  workloadSelector: {labels: {app: web}}
  outboundTrafficPolicy: {mode: ALLOW_ANY, egressProxy: {host: a.test, port: {number: 80}}}
  inboundConnectionPool: {http: {http2MaxRequests: 4}}
  egress:
  - {port: {number: 80, name: http, protocol: HTTP}, bind: 127.0.0.3, hosts: [./*]}
  - {port: {number: 9000, name: tcp, protocol: TCP}, captureMode: NONE, hosts: [./*]}
  - hosts: [./web.default.svc.cluster.local]
  ingress:
  - {port: {number: 8080, name: http, protocol: HTTP}, defaultEndpoint: "127.0.0.1:8081", connectionPool: {tcp: {maxConnections: 3}}}
  - {port: {number: 8082, name: open, protocol: HTTP}, captureMode: NONE, defaultEndpoint: "127.0.0.1:8081"}
  - port: {number: 8443, name: secure, protocol: HTTPS}
    bind: 127.0.0.4
    defaultEndpoint: "127.0.0.1:8081"
    tls: {mode: MUTUAL, serverCertificate: /tls/a.pem, privateKey: /tls/a.key, caCertificates: /tls/ca.pem}
# Scene: proxy settings
apiVersion: networking.istio.io/v1beta1
kind: ProxyConfig
metadata: {name: web}
spec: {concurrency: 2, environmentVariables: {A: b}, image: {imageType: debug}, connectionSettings: {profile: SIDECAR}}
