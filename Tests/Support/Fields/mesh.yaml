# Scene: traffic
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    defaultServiceExportTo: [default]
    trustDomainAliases: [old.test]
    enableAutoMtls: false
    outboundTrafficPolicy: {mode: REGISTRY_ONLY, tls: {mode: SIMPLE, caCertificates: /tls/ca.pem}}
    inboundTrafficPolicy: {mode: LOCALHOST}
    connectTimeout: 3s
    tcpKeepalive: {probes: 3, time: 20s, interval: 5s}
    h2UpgradePolicy: UPGRADE
    defaultHttpRetryPolicy: {attempts: 5}
    defaultInboundHttpRetryPolicy: {attempts: 5}
    defaultTrafficPolicy: {connectionPool: {tcp: {maxConnections: 3}}, outlierDetection: {consecutive5xxErrors: 2}}
    localityLbSetting: {enabled: false}
    zoneAwareLbSetting: {enabled: true}
    pathNormalization: {normalization: MERGE_SLASHES}
    protocolDetectionTimeout: 1s
    dnsRefreshRate: 7s
    ingressClass: nginx
    ingressControllerMode: DEFAULT
    ingressSelector: ingress
    ingressService: istio-ingress
    enablePrometheusMerge: false
    accessLogFile: /dev/stdout
    accessLogEncoding: JSON
    accessLogFormat: '{"a": "%PROTOCOL%"}'
    tlsDefaults: {cipherSuites: [ECDHE-RSA-AES128-GCM-SHA256], ecdhCurves: [P-256], minProtocolVersion: TLSV1_3}
    meshMTLS: {cipherSuites: [ECDHE-RSA-AES128-GCM-SHA256], ecdhCurves: [P-256], minProtocolVersion: TLSV1_3}
    caCertificates:
    - {spiffeBundleUrl: "https://old.test/bundle", trustDomains: [old.test], certSigners: [a]}
    - {pem: "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"}
    serviceSettings: [{settings: {clusterLocal: true}, hosts: [a.test]}]
    serviceEntryVisibility: {applyToSidecars: true, defaultVisibility: NAMESPACE}
    defaultConfig:
      concurrency: 2
      drainDuration: 7s
      terminationDrainDuration: 9s
      holdApplicationUntilProxyStarts: true
      proxyStatsMatcher: {inclusionPrefixes: [a]}
      connectionSettings: {profile: EDGE, httpHeadersWithUnderscoresAction: HEADERS_WITH_UNDERSCORES_DROP_HEADER, httpIdleTimeout: 5s}
      gatewayTopology: {numTrustedProxies: 1, proxyProtocol: {}, forwardClientCertDetails: APPEND_FORWARD}
      proxyHeaders:
        server: {disabled: false, value: own}
        requestId: {disabled: true}
        attemptCount: {disabled: true}
        envoyDebugHeaders: {disabled: true}
        forwardedClientCert: SANITIZE
        xForwardedHost: {enabled: true}
        xForwardedPort: {enabled: true}
        preserveHttp1HeaderCase: true
        setCurrentClientCertDetails: {subject: false, cert: true, chain: true, dns: false, uri: false}
# Scene: profile of an edge
{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: {defaultConfig: {connectionSettings: {profile: EDGE}}}}}
# Scene: another trust domain
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    trustDomain: other.test
# Scene: visibility
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    rootNamespace: root
    defaultVirtualServiceExportTo: [default]
    defaultDestinationRuleExportTo: [default]
    discoverySelectors: [{matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [default, root, istio-system]}]}]
---
{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: all, namespace: root}, spec: {mtls: {mode: STRICT}}}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web}
spec: {host: web, trafficPolicy: {loadBalancer: {simple: RANDOM}}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web}
spec: {hosts: [web], http: [{route: [{destination: {host: web, port: {number: 80}}}], timeout: 5s}]}
# Scene: authorizers
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    extensionProviders:
    - name: grpc
      envoyExtAuthzGrpc:
        service: helper.default.svc.cluster.local
        port: 80
        timeout: 1s
        failOpen: true
        statusOnError: "503"
        clearRouteCache: true
        includeRequestBodyInCheck: {maxRequestBytes: 100, allowPartialMessage: true, packAsBytes: true}
    - name: http
      envoyExtAuthzHttp:
        service: helper.default.svc.cluster.local
        port: 80
        timeout: 1s
        failOpen: true
        statusOnError: "503"
        clearRouteCache: true
        includeRequestBodyInCheck: {maxRequestBytes: 100, allowPartialMessage: true, packAsBytes: true}
        pathPrefix: /check
        includeRequestHeadersInCheck: [x-a]
        includeAdditionalHeadersInCheck: {x-b: c}
        headersToUpstreamOnAllow: [x-c]
        headersToDownstreamOnAllow: [x-d]
        headersToDownstreamOnDeny: [x-e]
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: grpc}, spec: {action: CUSTOM, provider: {name: grpc}, rules: [{}]}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: http}, spec: {action: CUSTOM, provider: {name: http}, rules: [{}]}}
# Scene: logs
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    defaultProviders: {accessLogging: [file, lines, records, requests, connections], metrics: [prometheus]}
    extensionProviders:
    - {name: file, envoyFileAccessLog: {path: /dev/stdout, omitEmptyValues: true, logFormat: {labels: {a: "%PROTOCOL%"}}}}
    - {name: lines, envoyFileAccessLog: {path: /dev/stderr, logFormat: {text: "%PROTOCOL%"}}}
    - {name: records, envoyOtelAls: {service: helper.default.svc.cluster.local, port: 80, logName: a, logFormat: {text: "%PROTOCOL%"}}}
    - name: requests
      envoyHttpAls:
        service: helper.default.svc.cluster.local
        port: 80
        logName: b
        additionalRequestHeadersToLog: [x-a]
        additionalResponseHeadersToLog: [x-b]
        additionalResponseTrailersToLog: [x-c]
        filterStateObjectsToLog: [a]
    - {name: connections, envoyTcpAls: {service: helper.default.svc.cluster.local, port: 80, logName: c}}
    - {name: datadog, datadog: {service: helper.default.svc.cluster.local, port: 80}}
    - {name: lightstep, lightstep: {service: helper.default.svc.cluster.local, port: 80}}
    - {name: opencensus, opencensus: {service: helper.default.svc.cluster.local, port: 80}}
    - {name: skywalking, skywalking: {service: helper.default.svc.cluster.local, port: 80}}
    - {name: stackdriver, stackdriver: {service: helper.default.svc.cluster.local, port: 80}}
# Scene: traces by OTLP over HTTP
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    defaultProviders: {tracing: [spans]}
    extensionProviders:
    - name: spans
      opentelemetry:
        service: helper.default.svc.cluster.local
        port: 80
        maxTagLength: 100
        http: {path: /spans, timeout: 3s, headers: [{name: x-a, value: b}, {name: x-b, envName: B}]}
        resourceDetectors: {environment: {}}
        dynatraceSampler: {tenant: a}
# Scene: traces by OTLP over gRPC
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    defaultProviders: {tracing: [spans]}
    extensionProviders:
    - {name: spans, opentelemetry: {service: helper.default.svc.cluster.local, port: 80, grpc: {timeout: 3s, initialMetadata: [{name: x-a, value: b}]}}}
# Scene: traces for Zipkin
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    defaultProviders: {tracing: [spans]}
    extensionProviders:
    - name: spans
      zipkin:
        service: helper.default.svc.cluster.local
        port: 80
        path: /spans
        timeout: 3s
        headers: [{name: x-a, value: b}]
        maxTagLength: 100
        traceContextOption: USE_B3_WITH_W3C_PROPAGATION
# Scene: traces by default
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    enableTracing: true
    defaultConfig:
      tracing:
        zipkin: {address: "helper.default.svc.cluster.local:80"}
        sampling: 20
        customTags: {a: {literal: {value: b}}}
        maxPathTagLength: 100
        enableIstioTags: false
        tlsSettings: {mode: DISABLE}
