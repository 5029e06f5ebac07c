# The configurations that the twins draw. harness/twin_cases.py explains the notation, and harness/twin_lab.py has the services and ports.
#
# A call has to end the same way each time. So shares are all or nothing, and limits and timeouts are out of a test's reach.
words:
- &flag !one [true, false]
- &share {value: !one [100, 100, 0]}
- &long !one [30s, 60s]
- &prefix !one [/api, /api/, /static, /admin, /a, /, /test.Echo/]
- &rewritten !one [/, /, /public/, /admin, /b]
- &header !one [x-a, x-b, x-c, x-d]
- &value !one [a, b, deny]
- &method !one [GET, POST, OPTIONS]
- &service !one [api, api, api, db]
- &app {app: *service}
- &text !one [{exact: *value}, {prefix: d}, {regex: "[ab]"}]
- &origin !one ["https://a.test", "https://b.test"]
- &guard guard.default.svc.cluster.local
- &callers !one [{app: web}, {app: other}]
- &namespace !one [default, default, other]
- &exported !one [["."], ["*"], [default, istio-system], [other]]
- &files {serverCertificate: $FILES/server.crt, privateKey: $FILES/server.key}
- &keepalive {probes~: 3, time~: 20s, interval~: 5s}
- &curves [X25519, P-256]
- &suites [ECDHE-ECDSA-AES128-GCM-SHA256]
- &ofService [{kind: Service, name: *service}]
- &selected !one [{selector: {matchLabels: *app}}, {selector: {matchLabels: *app}}, {targetRefs: *ofService}]

routes:
- &ofProxies !one [{x_under: b}, {x-forwarded-proto: https}, {x-forwarded-client-cert: By=route}, {x-envoy-retry-on: 5xx}, {x-forwarded-for: 10.2.2.2}]
- &changes
  request~: {set~: {x-a: b, x-d~: "%REQ(x-b)%", x-c~~: "%REQ(x-none)% deny", +~: *ofProxies}, add~: {x-b: c, x-e~: d}, remove~: !some [x-a, x-c, authorization, x-request-id, x-forwarded-proto]}
  response~: {set~: {x-a: b, x-d~: c, server~~: own}, add~: {x-b: c, x-e~: d}, remove~: !some [x-app, server, x-a]}
- &web !one
  - {host: *service, port: {number: 80}, subset~: !one [v1, v1, v1, v9]}
  - {host: *service, port: {number: 80}}
  - {host: *service, port: {number: !one [80, 80, 8081, 8083]}}
- &shadow {host: guard, port: {number: 80}, subset~~: v1}
- &match
  name~~: one
  uri: !one [{prefix: *prefix}, {prefix: *prefix}, {prefix: *prefix}, {exact: *prefix}, {regex: "/api/.*"}]
  ignoreUriCase~~: true
  scheme~~: {exact: http}
  method~~: {exact: *method}
  authority~~: {regex: !one ["(api|shop).*", "db.*"]}
  headers~~: {x-a: *text}
  withoutHeaders~~: {x-c: *text}
  queryParams~~: {q: {exact: a}}
  port~~: !one [80, 7000]
  sourceLabels~~: *callers
  sourceNamespace~~: *namespace
  gateways~~: !some [mesh, edge]
- &cors
  +: !one [{allowOrigins: [!one [{exact: *origin}, {prefix: "https://a"}, {prefix: "*"}, {regex: ".*"}]]}, {allowOrigin: [*origin]}]
  allowMethods~: [GET, PUT]
  allowHeaders~: [x-a]
  exposeHeaders~: [x-b]
  maxAge~: 60s
  allowCredentials~: *flag
  unmatchedPreflights~: !one [IGNORE, FORWARD]
- &forward
  route: !one
  - [{destination: *web, headers~: *changes}]
  - [{destination: *web, weight: 100}, {destination: *web, weight: 0}]
  headers~: *changes
  +rewrite: !one
  - {}
  - {rewrite: {uri: !one [*rewritten, *rewritten, *rewritten, "/admin?v=2"], authority~~: !one [other.test, Other.Test:80, db]}}
  - {rewrite: !one [{uri: *rewritten}, {authority: other.test}, {uriRegexRewrite: {match: "^/[a-z]+/?(.*)", rewrite: !one ['/\1', '//\1']}}]}
  timeout~~: *long
  retries~:
    attempts: 2
    perTryTimeout~: 20s
    retryOn~: !one [5xx, "503", reset, "gateway-error,retriable-4xx", unavailable]
    retryRemoteLocalities~~: true
    retryIgnorePreviousHosts~~: *flag
    backoff: 0.001s
  fault~~: !one
  - {delay: {fixedDelay: 0.001s, +: !one [{percentage: *share}, {percent: 100}]}}
  - {abort: {percentage: *share, +: !one [{httpStatus: 503}, {httpStatus: 403}, {grpcStatus: NOT_FOUND}]}}
  +mirror~~: !one
  - {mirror: *shadow, +: !one [{}, {mirrorPercentage: *share}, {mirrorPercent: 100}]}
  - {mirrors: [{destination: *shadow, percentage~: *share}]}
  corsPolicy~~: *cors
- &redirect
  +port~: !one [{port: 8443}, {derivePort: !one [FROM_REQUEST_PORT, FROM_PROTOCOL_DEFAULT]}]
  authority~: other.test
  scheme~: https
  redirectCode~: !one [302, 308]
- &rule
  name~~: named
  match: !many [*match]
  +: !one
  - *forward
  - *forward
  - *forward
  - *forward
  - !one
    - {redirect: {+: *redirect, uri: /there}}
    - {match: [{uri: {prefix: *prefix}}], redirect: {+: *redirect, prefixRewrite: /e}}
    - {directResponse: {status: !one [200, 403, 418], body~: !one [{string: hello}, {bytes: aGVsbG8=}]}}
- &rules !joined [!many [*rule], !one [[*forward], [{route: [{destination: *web}]}], []]]
- &opaque {destinationSubnets~~: [0.0.0.0/0], sourceLabels~~: *callers, sourceNamespace~~: *namespace, gateways~~: !some [mesh, edge]}

gateway API:
- &edits {set~: [{name: *header, value: b}], add~: [{name: x-e, value: c}], remove~: [x-app]}
- &backend {group~~: "", kind~~: Service, namespace~~: default, name: *service, port: 80, weight~~: 3}
- &session !one
  - {sessionName~: s, type: Cookie, absoluteTimeout: 60s, idleTimeout~: 30s, cookieConfig~: {lifetimeType: Permanent}}
  - {type: Cookie, absoluteTimeout: 60s, cookie: {name: s, path: /, lifetimeType: Permanent}}
  - {type: Header, header~: {name: x-session}}
- &filters !some
  - {type: RequestHeaderModifier, requestHeaderModifier: *edits}
  - {type: ResponseHeaderModifier, responseHeaderModifier: *edits}
  - {type: URLRewrite, urlRewrite: {hostname~: other.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: *rewritten}}}
  - {type: RequestMirror, requestMirror: {backendRef: {name: guard, port: 80}, +: !one [{percent: 100}, {fraction: {numerator: 8, denominator: 8}}]}}
  - type: CORS
    cors: {allowOrigins: [*origin], allowMethods~: [GET], allowHeaders~: [x-a], exposeHeaders~: [x-b], allowCredentials~: true, maxAge~: 60}
  - type: ExternalAuth
    externalAuth:
      forwardBody~: {maxSize: 100}
      +: !one
      - {protocol: HTTP, backendRef: {name: guard, port: 80}, http: {path~: /check, allowedHeaders: [x-a], allowedResponseHeaders~: [x-app]}}
      - {protocol: GRPC, backendRef: {name: guard, port: 8091}, grpc: {allowedHeaders: [x-a]}}
- &httpRule
  matches:
  - path: {type: PathPrefix, value: *prefix}
    headers~~: [{type: Exact, name: *header, value: *value}]
    queryParams~~: [{type: Exact, name: q, value: a}]
    method~~: *method
  +: !one
  - &forwarded
    backendRefs: [{+: *backend, filters~~: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [*header]}}]}]
    filters: *filters
    timeouts~: {request: 60s, backendRequest~: 30s}
    retry~: {codes: [503], attempts: 2, backoff: 1ms}
    sessionPersistence~~: *session
  - *forwarded
  - *forwarded
  - filters: !one
    - - type: RequestRedirect
        requestRedirect: {scheme~: https, hostname~: other.test, port~: 8443, statusCode~: 301, path~: {type: ReplaceFullPath, replaceFullPath: /c}}
    - [{type: ExtensionRef, extensionRef: {group: a.test, kind: B, name: c}}]
- &httpRules !joined [!many [*httpRule], [{name~: last, backendRefs: [*backend]}]]
- &caRefs [{group: "", kind: ConfigMap, name: ca}]

destinations:
- &pool
  tcp~: {maxConnections~: 500, connectTimeout~: *long, idleTimeout~: *long, maxConnectionDuration~: 600s, tcpKeepalive~: *keepalive}
  http:
    +: !one [{}, {h2UpgradePolicy: !one [UPGRADE, UPGRADE, DO_NOT_UPGRADE]}, {useClientProtocol: true}]
    http1MaxPendingRequests~~: 500
    http2MaxRequests~~: 500
    maxRequestsPerConnection~: !one [1, 2]
    maxRetries~~: 100
    idleTimeout~~: *long
    maxConcurrentStreams~~: 100
    http2KeepAlive~~: {interval: 60s, timeout: 30s}
- &outliers
  consecutive5xxErrors: 10000
  consecutiveGatewayErrors~: 9000
  +~: {splitExternalLocalOriginErrors: true, consecutiveLocalOriginFailures~: 10000}
  interval~: *long
  baseEjectionTime~: 1s
  maxEjectionPercent~: 10
  minHealthPercent~: 20
  failurePercentageThreshold~~: 100
  outlierDetectionHttpErrorCodes~~: [502]
- &hash
  +key: !one
  - {httpCookie: {name: s, path~: /, ttl: 60s, attributes~: [{name: SameSite, value: Strict}]}}
  - {httpHeaderName: x-a}
  - {httpQueryParameterName: q}
  - {useSourceIp: true}
  +table: !one [{}, {maglev: {tableSize: 101}}, {ringHash: {minimumRingSize: 64}}, {minimumRingSize: 64}]
- &balancer
  +: !one [{simple: !one [ROUND_ROBIN, LEAST_REQUEST]}, {consistentHash: *hash}]
  +warmup~: !one [{warmup: {duration: 10s, minimumPercent: 20, aggression: 2}}, {warmupDurationSecs: 10s}]
  localityLbSetting~: !one
  - {enabled: *flag}
  - {distribute: [{from: east/*, to: {local/a/*: 30, local/b/*: 70}}]}
  - {failover: [{from: local, to: east}]}
  - {failoverPriority: [topology.istio.io/network]}
- &origination !one
  - {mode: !one [DISABLE, ISTIO_MUTUAL]}
  - {mode: SIMPLE, insecureSkipVerify: true, sni~: server.test}
  - {mode: SIMPLE, caCertificates: $FILES/server.crt, caCrl~~: $FILES/revoked.crl, subjectAltNames: [server.test], sni: server.test}
  - {mode: MUTUAL, clientCertificate: $FILES/server.crt, privateKey: $FILES/server.key, caCertificates: $FILES/server.crt, sni: server.test}
  - {mode: MUTUAL, credentialName: server, sni: server.test}
- &policy
  +: !one [{connectionPool: *pool}, {connectionPool: *pool, loadBalancer: *balancer}, {loadBalancer: *balancer}]
  outlierDetection~: *outliers
  retryBudget~~: {percent: 100, minRetryConcurrency: 50, budgetInterval~: 4s}
  proxyProtocol~~: {version: !one [V1, V2]}
  tls~~: *origination
  portLevelSettings~~:
  - {port: {number: 80}, connectionPool: *pool, loadBalancer~: {consistentHash: *hash}, outlierDetection~: *outliers, tls~: *origination}

access:
- &paths !some [/admin*, /admin*, /public/*, /api*, /a, "*/admin", "/{*}/admin", /test.Echo/*]
- &blocks !one [[192.0.2.0/24], [10.0.0.0/8]]
- &principals !one [[cluster.local/ns/default/sa/web], ["*/sa/other"], ["*"], [old.test/ns/default/sa/web]]
- &users !one [["*"], [issuer.test/ann]]
- &accounts !one [[default/web], [default/other]]
- &domains !one [[cluster.local], [other.test]]
- &hosts !one [[api, "api:*"], ["shop.test*"], [other.test]]
- &ports !one [["8080"], ["8082", "8081"], ["7000"]]
- &source !one
  - {principals: *principals}
  - {notPrincipals: *principals}
  - {requestPrincipals: *users}
  - {notRequestPrincipals: *users}
  - !one [{namespaces: [*namespace]}, {notNamespaces: [*namespace]}]
  - !one [{ipBlocks: *blocks}, {notIpBlocks: *blocks}, {remoteIpBlocks: *blocks}, {notRemoteIpBlocks: *blocks}]
  - !one [{serviceAccounts: *accounts}, {notServiceAccounts: *accounts}, {trustDomains: *domains}, {notTrustDomains: *domains}]
- &operation !one
  - {paths: *paths}
  - {paths: *paths}
  - {notPaths: *paths}
  - !one [{hosts: *hosts}, {notHosts: *hosts}, {ports: *ports}, {notPorts: *ports}, {methods: [*method]}, {notMethods: [*method]}]
- &condition !one
  - {key: !one ["request.headers[x-a]", "request.headers[x-b]", "request.headers[x_under]"], +: !one [{values: [*value]}, {notValues: [*value]}]}
  - {key: !one ["request.headers[x-envoy-attempt-count]", "request.headers[x-forwarded-client-cert]", "request.headers[x-envoy-original-path]"], values: ["*"]}
  - {key: "request.auth.claims[roles]", values: [admin]}
- &accessRules !many
  - !one [{to: [{operation: *operation}], from~: [{source: *source}], when~~: [*condition]}, {from: [{source: *source}]}, {when: [*condition]}]
- &keys '{"keys": [{"kty": "oct", "alg": "HS256", "k": "YSBrZXkgb2YgdGhpcnR5LXR3byBieXRlcyBvciBtb3Jl"}]}'
- &checks {service: *guard, timeout: *long, failOpen~: true, statusOnError~: "503", clearRouteCache~: true,
           includeRequestBodyInCheck~: {maxRequestBytes: 100, allowPartialMessage~: true, packAsBytes~: true}}

patches:
- &manager envoy.filters.network.http_connection_manager
- &context !one [SIDECAR_INBOUND, SIDECAR_INBOUND, SIDECAR_OUTBOUND, GATEWAY]
- &inFilters
  context: *context
  proxy~~: {proxyVersion: ^1.*, metadata~: {NAMESPACE: default}}
  listener:
    +~~: {portNumber: 8080, name~: virtualInbound}
    filterChain: {destinationPort~~: 8080, filter: {name: *manager, subFilter: {name: envoy.filters.http.router}}}
- &script |
  function envoy_on_request(handle)
    if handle:headers():get("x-b") == "deny" then handle:respond({[":status"] = "403"}, "by the script") end
    handle:headers():add("x-script", handle:headers():get(":path"))
  end
  function envoy_on_response(handle) handle:headers():add("x-script", handle:headers():get(":status")) end
- &bucket {max_tokens: 1000000, tokens_per_fill~: 1000000, fill_interval: 60s}
- &always {default_value: {numerator: 100, denominator~: HUNDRED}}
- &toGuard {envoy_grpc: {cluster_name: "outbound|8091||guard.default.svc.cluster.local"}}
- &filter !one
  - {name: envoy.filters.http.lua, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua, inline_code: *script}}
  - name: envoy.filters.http.local_ratelimit
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit
      token_bucket: *bucket
      filter_enabled: *always
      filter_enforced: *always
      status~: {code: 503}
      enable_x_ratelimit_headers~: DRAFT_VERSION_03
      response_headers_to_add~: [{header: {key: x-a, value: b}}]
  - name: envoy.filters.http.ratelimit
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
      domain: shop
      timeout: *long
      failure_mode_deny~: true
      rate_limit_service: {grpc_service: *toGuard}
  - name: envoy.filters.http.ext_proc
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.http.ext_proc.v3.ExternalProcessor
      grpc_service: *toGuard
      message_timeout: 30s
      max_message_timeout~: 60s
      allow_mode_override~: true
      failure_mode_allow~: true
      mutation_rules~: {allow_all_routing: true, allow_envoy: true}
      processing_mode~: {request_header_mode: SEND, request_body_mode~: BUFFERED, response_trailer_mode~: SKIP}
- &actions !some
  - request_headers: {header_name: x-a, descriptor_key: user}
  - remote_address: {}
  - masked_remote_address: {v4_prefix_mask_len: 24}
  - generic_key: {descriptor_key: page, descriptor_value: login}
  - header_value_match: {descriptor_value: login, headers: [{name: ":path", prefix_match: /api}]}
  - query_parameters: {query_parameter_name: q, descriptor_key: key}
  - metadata: {descriptor_key: user, metadata_key: {key: envoy.filters.http.jwt_authn, path: [{key: payload}, {key: sub}]}}
  - source_cluster: {}
  - destination_cluster: {}
- &patch !one
  - {applyTo: HTTP_FILTER, match: *inFilters, patch: {operation: INSERT_BEFORE, value: *filter}}
  - {applyTo: HTTP_FILTER, match: {context: *context}, patch: {operation: ADD, filterClass: STATS, value: *filter}}
  - applyTo: VIRTUAL_HOST
    match: {context: *context, routeConfiguration~: {portNumber~: 8080, vhost: {name: "inbound|http|80"}}}
    patch: {operation: MERGE, value: {rate_limits: [{actions: *actions}]}}
  - applyTo: HTTP_ROUTE
    match: {context: *context, routeConfiguration~: {vhost: {route: {name: !one [default, named]}}}}
    patch:
      operation: MERGE
      value:
        request_headers_to_add: [{header: {key: x-a, value: b}, append_action~: ADD_IF_ABSENT}]
        response_headers_to_remove~: [x-app]
        typed_per_filter_config~:
          envoy.filters.http.local_ratelimit: {token_bucket: *bucket, descriptors~: [{entries: [{key: a, value: b}], token_bucket: *bucket}]}
  - applyTo: NETWORK_FILTER
    match: {context: *context, listener: {filterChain: {filter: {name: *manager}}}}
    patch:
      operation: MERGE
      value:
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          merge_slashes~: true
          path_with_escaped_slashes_action~: !one [UNESCAPE_AND_FORWARD, REJECT_REQUEST, UNESCAPE_AND_REDIRECT]
          strip_any_host_port~: true
          via~: mesh
          server_name~: own
          common_http_protocol_options~: {headers_with_underscores_action: !one [REJECT_REQUEST, DROP_HEADER]}
- &plugin
  phase~: !one [AUTHN, AUTHZ, STATS]
  priority~: 5
  match~: [{mode: !one [SERVER, CLIENT]}]

settings:
- &collector {service: *guard, port: 8091}
- &providers
  - {name: grpc, envoyExtAuthzGrpc: {+: *checks, port: 8091}}
  - name: http
    envoyExtAuthzHttp:
      +: *checks
      port: 80
      pathPrefix~: /check
      includeRequestHeadersInCheck: [x-a]
      includeAdditionalHeadersInCheck~: {x-b: c}
      headersToUpstreamOnAllow~: [x-app]
      headersToDownstreamOnAllow~: [x-app]
      headersToDownstreamOnDeny~: [x-app]
  - name: log
    +: !one
    - {envoyFileAccessLog: {path: /dev/stdout, omitEmptyValues~: true, logFormat: !one [{labels: {a: "%PROTOCOL%"}}, {text: "%PROTOCOL%"}]}}
    - {envoyOtelAls: {+: *collector, logName: a, logFormat: {text: "%PROTOCOL%"}}}
    - {envoyTcpAls: {+: *collector, logName: c}}
    - envoyHttpAls:
        {+: *collector, logName: b, additionalRequestHeadersToLog: [x-a], additionalResponseHeadersToLog: [x-b], additionalResponseTrailersToLog: [x-c]}
  - name: spans
    +: !one
    - opentelemetry:
        {service: *guard, port: 80, maxTagLength~: 100, http: {path: /spans, timeout: 3s, headers: [{name: x-a, value: b}]}, resourceDetectors~: {environment: {}}}
    - {opentelemetry: {+: *collector, grpc: {timeout: 3s, initialMetadata: [{name: x-a, value: b}]}}}
    - zipkin:
        {service: *guard, port: 80, path: /spans, timeout: 3s, headers: [{name: x-a, value: b}], maxTagLength: 100, traceContextOption~: USE_B3_WITH_W3C_PROPAGATION}
- &proxyHeaders
  server~: {disabled~: *flag, value: own}
  requestId~~: {disabled: true}
  attemptCount~~: {disabled: true}
  envoyDebugHeaders~~: {disabled: true}
  forwardedClientCert~: !one [SANITIZE, SANITIZE_SET, FORWARD_ONLY, APPEND_FORWARD]
  xForwardedHost~~: {enabled: true}
  xForwardedPort~~: {enabled: true}
  preserveHttp1HeaderCase~~: true
  setCurrentClientCertDetails~: {subject~: *flag, cert~: true, chain~: true, dns~: *flag, uri~: *flag}
- &proxyDefaults
  connectionSettings~:
    {httpHeadersWithUnderscoresAction: !one [HEADERS_WITH_UNDERSCORES_DROP_HEADER, HEADERS_WITH_UNDERSCORES_REJECT_REQUEST], profile~: EDGE}
  proxyHeaders~: *proxyHeaders
  gatewayTopology~: {numTrustedProxies~: 1, forwardClientCertDetails~: APPEND_FORWARD, proxyProtocol~~: {}}
  tracing~~: {zipkin: {address: "guard.default.svc.cluster.local:80"}, sampling: 100, customTags: {a: {literal: {value: b}}}, maxPathTagLength: 100, enableIstioTags: false}
  +~~: {drainDuration: 7s, terminationDrainDuration: 9s, holdApplicationUntilProxyStarts: true, proxyStatsMatcher: {inclusionPrefixes: [a]}}
- &rareSettings !one
  - {defaultServiceExportTo: *exported, defaultVirtualServiceExportTo~: *exported, defaultDestinationRuleExportTo~: *exported}
  - {trustDomain: cluster.local, trustDomainAliases: [old.test], rootNamespace~: istio-system}
  - {enableAutoMtls: false, connectTimeout: *long, tcpKeepalive: *keepalive, dnsRefreshRate: 7s, enablePrometheusMerge: false}
  - {inboundTrafficPolicy: {mode: PASSTHROUGH}, protocolDetectionTimeout: *long, localityLbSetting: {enabled: false}}
  - {defaultTrafficPolicy: {connectionPool: *pool, outlierDetection: *outliers}}
  - {accessLogFile: /dev/stdout, accessLogEncoding: JSON, accessLogFormat: '{"a": "%PROTOCOL%"}'}
  - {tlsDefaults: {cipherSuites: *suites, ecdhCurves: *curves, minProtocolVersion: TLSV1_2}, meshMTLS: {ecdhCurves: *curves, minProtocolVersion: TLSV1_3}}
  - {caCertificates: [!one [{spiffeBundleUrl: "https://www.test:8443/bundle", trustDomains: [far.test]}, {pem: $CERTIFICATE, trustDomains: [far.test]}]]}
  - {serviceSettings: [{settings: {clusterLocal: true}, hosts: [listed.test]}], serviceEntryVisibility: {defaultVisibility: NAMESPACE}}
  - {discoverySelectors: [{matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [default, istio-system]}]}]}
  - {enableTracing: true, defaultProviders: {accessLogging~: [log], metrics~: [prometheus], tracing~: [spans]}}

# Each part joins a configuration by its chance, and brings the targets that suit it.
parts:
- chance: 1
  targets: ["http://api:80", "http://api:80", "http://db:80", "grpc://api:8081", "ws://api:80", "tcp://api:8082", "http://api:8083"]
  objects:
  - kind: MeshConfig
    name: istio
    spec:
      extensionProviders: *providers
      +paths: !one [{}, {pathNormalization: {normalization: !one [NONE, BASE, MERGE_SLASHES, DECODE_AND_MERGE_SLASHES, DECODE_AND_MERGE_SLASHES]}}]
      h2UpgradePolicy~~: UPGRADE
      outboundTrafficPolicy~~: {mode: REGISTRY_ONLY}
      defaultHttpRetryPolicy~~: !one [{attempts: 0}, {attempts: 1, retryOn~: 5xx}]
      defaultInboundHttpRetryPolicy~~: !one [{attempts: 0}, {attempts: 1, retryOn~: 5xx}]
      defaultConfig~: *proxyDefaults
      +~: *rareSettings
- chance: 0.6
  targets: ["http://api:80", "http://api:80", "ws://api:80", "grpc://api:80", "gateway http://shop.test:7000", "gateway http://shop.test:7000"]
  objects:
  - {kind: VirtualService, name: api, spec: {hosts: [api, shop.test], gateways: [mesh, edge], exportTo~~: *exported, http: *rules}}
# Rules on paths meet the paths that a rewrite makes.
- chance: 0.2
  targets: ["gateway http://rewritten.test:7000"]
  objects:
  - kind: VirtualService
    name: rewritten
    spec:
      hosts: [rewritten.test]
      gateways: [edge]
      http: [{match: [{uri: {prefix: /api}}], rewrite: {uri: !one [/, /, /public/]}, route: [{destination: {host: api, port: {number: 80}}}]}]
  - kind: AuthorizationPolicy
    name: paths
    spec:
      selector: {matchLabels: {app: api}}
      action: DENY
      rules: [{to: [{operation: {ports: ["8080"], +: !one [{paths: [/admin*]}, {paths: [/admin*]}, {notPaths: [/public/*]}]}}]}]
# A route that every namespace sees leads to what only some see.
- chance: 0.1
  targets: ["http://private.test:80"]
  objects:
  - kind: ServiceEntry
    name: private
    spec:
      hosts: [private.test]
      exportTo~: ["."]
      ports: [{number: 80, name: http, protocol: HTTP}]
      resolution: STATIC
      endpoints: [{address: 192.0.2.99, labels: {version: v1}}]
  - {kind: DestinationRule, name: private, spec: {host: private.test, exportTo: !one [["."], *exported], subsets: [{name: v1, labels: {version: v1}}]}}
  - {kind: VirtualService, name: private, spec: {hosts: [private.test], http: [{route: [{destination: {host: private.test, subset: v1}}]}]}}
- chance: 0.05
  targets: ["gateway http://whole.test:7000"]
  objects:
  - {kind: VirtualService, name: whole, spec: {hosts: [whole.test], gateways: [edge], http: [{match: [{uri: {prefix: /}}], delegate: {name: part, namespace: default}}]}}
  - {kind: VirtualService, name: part, spec: {http: [*forward]}}
- chance: 0.1
  targets: ["http://www.test:80", "http://www.test:80", "http://www.test:8080"]
  objects:
  - {kind: VirtualService, name: outside, spec: {hosts: [www.test], http: [*forward]}}
- chance: 0.15
  targets: ["tcp://db:8082", "tls://db.default.svc.cluster.local:8084", "gateway tcp://shop.test:7002", "gateway tls://db.default.svc.cluster.local:7004"]
  objects:
  - kind: VirtualService
    name: opaque
    spec:
      hosts: [db.default.svc.cluster.local]
      gateways: [mesh, edge]
      tcp:
      - match: [{+: *opaque, port: 8082}, {port: 7002}]
        route: [{destination: {host: *service, subset~: v1, port: {number: !one [8082, 8083]}}, weight~: 100}]
      tls:
      - match: [{+: *opaque, sniHosts: [db.default.svc.cluster.local], port: 8084}, {sniHosts: [db.default.svc.cluster.local], port: 7004}]
        route: [{destination: {host: *service, subset~: v1, port: {number: 8084}}, weight~: 100}]
- chance: 0.1
  targets: ["gateway http://carried.test:7002", "gateway http://carried.test:7002", "gateway ws://carried.test:7002", "gateway grpc://carried.test:7002"]
  objects:
  - kind: VirtualService
    name: carried
    spec: {hosts: [carried.test], gateways: [edge], tcp: [{route: [{destination: {host: *service, port: {number: !one [80, 8081, 8083]}}}]}]}
- chance: 0.7
  objects:
  - kind: DestinationRule
    name: api
    spec:
      host: api
      +~~: !one [{exportTo: *exported}, {exportTo: ["."]}, {workloadSelector: {matchLabels: *callers}}]
      subsets: [{name: v1, labels: {version: v1}, trafficPolicy~~: {loadBalancer: {consistentHash: *hash}}}, {name: v9, labels: {version: v9}}]
      +policy: !one [{}, {trafficPolicy: *policy}, {trafficPolicy: *policy}]
- chance: 0.3
  targets: ["gateway http://door.test:7010", "gateway http://door.test:7010", "gateway ws://door.test:7010"]
  objects:
  - kind: HTTPRoute
    name: door
    spec:
      parentRefs: [{group~: gateway.networking.k8s.io, kind~: Gateway, namespace~: default, name: door, sectionName: http, port~: 7010}]
      hostnames: [door.test]
      rules: *httpRules
- chance: 0.05
  targets: ["http://db:80"]
  objects:
  - {kind: HTTPRoute, name: db, spec: {parentRefs: [{group: "", kind: Service, name: db, port: 80}], rules: *httpRules}}
- chance: 0.1
  targets: ["gateway grpc://grpc.test:7010", "gateway tcp://door.test:7012", "gateway tls://door.test:7014"]
  objects:
  - kind: GRPCRoute
    name: door
    spec:
      parentRefs: [{name: door}]
      hostnames: [grpc.test]
      rules:
      - name~: first
        matches~: [{method: {type: Exact, service: test.Echo, method~: Who}, headers~: [{name: x-a, value: *value}]}]
        filters~: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [*header]}}]
        sessionPersistence~: {sessionName: s, type: Header}
        backendRefs: [{name: *service, port: 8081}]
  - {kind: TCPRoute, name: door, spec: {parentRefs: [{name: door}], rules: [{name~: first, backendRefs: [{name: *service, port: 8082, weight~: 2}]}]}}
  - kind: TLSRoute
    name: door
    spec: {parentRefs: [{name: door}], hostnames: [door.test], rules: [{name~: first, backendRefs: [{name: *service, port: 8084, weight~: 2}]}]}
  - {kind: UDPRoute, name: door, spec: {parentRefs: [{name: door}], rules: [{name~: first, backendRefs: [{name: api, port: 8082, weight~: 2}]}]}}
- chance: 0.1
  targets: ["gateway https://server.test:7003", "gateway https://server.test:7003", "gateway http://server.test:7005"]
  objects:
  - {kind: VirtualService, name: secure, spec: {hosts: [server.test], gateways: [secure], http: [*forward]}}
  - kind: Gateway
    name: secure
    spec:
      selector: {istio: ingressgateway}
      servers:
      - {port: {number: 7005, name: http, protocol: HTTP}, hosts: [server.test], bind~: 0.0.0.0, tls~: {httpsRedirect: true}}
      - port: {number: 7003, name: https, protocol: HTTPS}
        hosts: [server.test]
        tls:
          minProtocolVersion~: TLSV1_2
          maxProtocolVersion~: TLSV1_3
          cipherSuites~: *suites
          ecdhCurves~: *curves
          alpnProtocols~~: [h2, http/1.1]
          +: !one
          - {mode: SIMPLE, +: !one [*files, {credentialName: server}, {credentialNames: [server]}, {tlsCertificates: [*files]}]}
          - {mode: MUTUAL, credentialName: server, caCertCredentialName~: server}
          - mode: MUTUAL
            +: *files
            caCertificates: $FILES/server.crt
            caCrl~: $FILES/revoked.crl
            subjectAltNames~: !some [server.test, other.test]
            verifyCertificateHash~: [$HASH]
            verifyCertificateSpki~~: [AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=]
            insecureSkipVerify~~: true
- chance: 0.1
  targets: ["gateway https://server.test:7013", "gateway https://server.test:7013", "gateway http://server.test:7016"]
  objects:
  - kind: GatewayClass
    name: own
    spec: {controllerName: istio.io/gateway-controller, description~: ours}
  - kind: HTTPRoute
    name: secure
    spec:
      parentRefs: [{name: secure}, {kind: ListenerSet, name: more}]
      rules: [{backendRefs: [!one [*backend, {name: elsewhere, namespace: other, port: 80}]]}]
  - kind: ReferenceGrant
    name: elsewhere
    namespace: other
    spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service, name~: elsewhere}]}
  - {kind: ListenerSet, name: more, spec: {parentRef: {name: secure}, listeners: [{name: more, hostname: server.test, port: 7016, protocol: HTTP}]}}
  - kind: Gateway.gateway.networking.k8s.io
    name: secure
    spec:
      gatewayClassName: own
      addresses~: [{type: IPAddress, value: 192.0.2.1}, {type: IPAddress, value: 192.0.2.2}]
      infrastructure~:
        labels: {a: b}
        annotations: {proxy.istio.io/config: "gatewayTopology: {numTrustedProxies: 2}"}
        parametersRef~: {group: "", kind: ConfigMap, name: ca}
      allowedListeners: {namespaces: {from: Same}}
      tls~:
        backend~: {clientCertificateRef: {name: server}}
        frontend:
          default: {validation: {caCertificateRefs: *caRefs, mode~: AllowInsecureFallback}}
          perPort~: [{port: 7013, tls: {validation: {caCertificateRefs: *caRefs}}}]
      listeners:
      - name: https
        hostname~: server.test
        port: 7013
        protocol: HTTPS
        tls: {mode~: Terminate, certificateRefs: [{group~: "", kind~: Secret, name: server, namespace~: default}]}
        allowedRoutes~:
          kinds~: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]
          namespaces:
            from: Selector
            selector: !one
            - {matchLabels: {kubernetes.io/metadata.name: default}}
            - {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [*namespace]}]}
- chance: 0.05
  objects:
  - kind: BackendTLSPolicy
    name: api
    spec:
      targetRefs: [{group: "", kind: Service, name: api, sectionName~: http}]
      validation:
        hostname: server.test
        subjectAltNames~: [{type: Hostname, hostname: server.test}, {type: URI, uri: "spiffe://a.test/b"}]
        +: !one [{caCertificateRefs: *caRefs}, {caCertificateRefs: *caRefs}, {wellKnownCACertificates: System}]
- chance: 0.15
  targets: ["http://listed.test:80", "http://listed.test:80", "tcp://listed.test:8082"]
  objects:
  - kind: ServiceEntry
    name: listed
    spec:
      hosts: [listed.test]
      addresses~: [198.51.100.7]
      ports: [{number: 80, name: http, protocol: !one [HTTP, HTTP, HTTP2], targetPort: 8080}, {number: 8082, name: other, protocol: TCP}]
      resolution: STATIC
      exportTo~: *exported
      subjectAltNames~~: [server.test]
      +: !one
      - location: MESH_EXTERNAL
        endpoints:
        - {address: 192.0.2.99, ports~: {other: 8083}, locality~: east/a, weight~: 3, network~~: own, labels~~: {security.istio.io/tlsMode: disabled}}
      - {location: MESH_INTERNAL, endpoints: [{address: 192.0.2.1, serviceAccount: api}]}
      - {location: MESH_INTERNAL, workloadSelector: {labels: {app: !one [machine, api]}}}
  - kind: WorkloadEntry
    name: machine
    spec: {address: 192.0.2.99, labels: {app: machine}, ports~: {http: 8080}, locality~: east/a, weight~: 3, serviceAccount~: b, network~~: own}
  - {kind: DestinationRule, name: listed, spec: {host: listed.test, trafficPolicy~: *policy}}
- chance: 0.1
  targets: ["http://alias:90", "http://alias:91", "grpc://alias:90", "ws://alias:90", "tcp://alias:92"]
  objects:
  - kind: Service
    name: alias
    spec:
      selector: *app
      ports:
      - {name: first, port: 90, targetPort: !one [8080, 8083], appProtocol~: !one [http, http2, grpc]}
      - {name: !one [http, grpc], port: 91, targetPort: 8080}
      - {name: tcp, port: 92, targetPort: 8082}
- chance: 0.1
  targets: ["http://www.test:80", "tcp://www.test:8082"]
  objects:
  - kind: Sidecar
    name: web
    spec:
      workloadSelector: {labels: {app: web}}
      outboundTrafficPolicy~: {mode: !one [REGISTRY_ONLY, ALLOW_ANY]}
      egress: !joined
      - !one [[], [], [{port: {number: 7777, name: http, protocol: HTTP}, bind: 127.0.0.3, captureMode: NONE, hosts: [./*]}]]
      - [{hosts: !one [[./*], [./api.default.svc.cluster.local], ["*/*", ~/db.default.svc.cluster.local]]}]
- chance: 0.1
  objects:
  - kind: Sidecar
    name: api
    spec:
      workloadSelector: {labels: {app: api}}
      inboundConnectionPool~: *pool
      ingress: !joined
      - [{port: {number: 8080, name: http, protocol: HTTP}, defaultEndpoint: !one ["0.0.0.0:8080", "0.0.0.0:8083"], connectionPool~: *pool}]
      - !one
        - []
        - - port: {number: 8443, name: secure, protocol: HTTPS}
            bind: 127.0.0.4
            captureMode: NONE
            defaultEndpoint: "0.0.0.0:8080"
            tls: {mode: MUTUAL, +: *files, caCertificates: $FILES/server.crt}
- chance: 0.5
  objects:
  - kind: AuthorizationPolicy
    name: first
    spec: {+: !one [*selected, *selected, {targetRef: {kind: Service, name: api}}], action: !one [DENY, DENY, ALLOW, AUDIT], rules: *accessRules}
- chance: 0.1
  objects:
  - {kind: AuthorizationPolicy, name: asked, spec: {+: *selected, action: CUSTOM, provider: {name: !one [grpc, http]}, rules: [{to~: [{operation: *operation}]}]}}
- chance: 0.1
  objects:
  - kind: AuthorizationPolicy
    name: edge
    namespace: istio-system
    spec: {selector: {matchLabels: {istio: ingressgateway}}, action: !one [DENY, ALLOW], rules: *accessRules}
- chance: 0.1
  objects:
  - kind: PeerAuthentication
    name: api
    spec: {selector: {matchLabels: *app}, mtls: {mode: !one [STRICT, PERMISSIVE, DISABLE]}, portLevelMtls~: {"8080": {mode: !one [STRICT, DISABLE]}}}
- chance: 0.15
  objects:
  - kind: RequestAuthentication
    name: api
    spec:
      +: *selected
      jwtRules:
      - issuer: issuer.test
        +: !one [{jwks: *keys}, {jwks: *keys}, {jwks: *keys}, !one [{jwksUri: "http://www.test/keys", timeout: *long}, {jwks_uri: "http://www.test/keys"}]]
        audiences~: !some [shop, other]
        +from~: !one [{fromHeaders: [{name: x-token, prefix: "Token "}]}, {fromParams: [token]}, {fromCookies: [token]}]
        forwardOriginalToken~: true
        outputPayloadToHeader~: x-payload
        outputClaimToHeaders~: [{header: x-a, claim: sub}]
        spaceDelimitedClaims~: [roles]
        presence~~: REQUIRED
- chance: 0.2
  objects:
  - kind: EnvoyFilter
    name: patches
    +: !one
    - {namespace: istio-system, spec: {priority~: 1, configPatches: !many [*patch]}}
    - {spec: {+: !one [{workloadSelector: {labels: {app: !one [api, web]}}}, {targetRefs: *ofService}], configPatches: !many [*patch]}}
- chance: 0.1
  objects:
  - !one
    - kind: TrafficExtension
      name: extension
      spec: {+: *plugin, selector~: {matchLabels: *app}, +code: !one [{lua: {inlineCode: *script}}, {wasm: {url: file://$FILES/plugin.wasm}}]}
    - kind: WasmPlugin
      name: extension
      spec:
        +: *plugin
        +target: *selected
        match~: [{mode: SERVER, ports: [{number: 8080}]}]
        url: file://$FILES/plugin.wasm
        sha256~: $PLUGIN
        imagePullPolicy~: IfNotPresent
        imagePullSecret~~: registry
        pluginName~: a
        pluginConfig~: {a: b}
        failStrategy~: FAIL_OPEN
        type~: HTTP
        vmConfig~: {env: [{name: A, value: b}, {name: B, valueFrom: HOST}]}
- chance: 0.1
  objects:
  - kind: Telemetry
    name: api
    spec:
      +~: *selected
      tracing~:
      - providers: [{name: spans}]
        match~: {mode: !one [CLIENT, SERVER]}
        randomSamplingPercentage: !one [100, 0]
        disableSpanReporting~: *flag
        disableContextPropagation~: *flag
        enableIstioTags~: false
        useRequestIdForTraceSampling~: false
        customTags~: {a: {literal: {value: b}}, b: {header: {name: x-a, defaultValue: c}}, d: {formatter: {value: "%PROTOCOL%"}}}
      accessLogging~: [{providers: [{name: log}], match~: {mode: SERVER}, disabled~: *flag, filter~: {expression: response.code >= 400}}]
      metrics~:
      - providers: [{name: prometheus}]
        reportingInterval~: 10s
        overrides:
        - {match: {metric: REQUEST_COUNT, mode: CLIENT}, tagOverrides: {a: {value: response.code + 1}, b: {operation: REMOVE}}}
        - {match: {customMetric: istio_request_bytes}, disabled: true}
