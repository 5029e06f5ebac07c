# Scene: plug-ins
apiVersion: extensions.istio.io/v1alpha1
kind: WasmPlugin
metadata: {name: first}
spec:
  selector: {matchLabels: {app: web}}
  url: oci://registry.test/a:1
  sha256: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
  imagePullSecret: registry
  verificationKey: key
  pluginName: a
  pluginConfig: {a: b}
  phase: AUTHN
  priority: 5
  failStrategy: FAIL_OPEN
  type: HTTP
  match: [{mode: SERVER, ports: [{number: 8080}]}]
  vmConfig: {env: [{name: A, value: b}, {name: B, valueFrom: HOST}]}
---
apiVersion: extensions.istio.io/v1alpha1
kind: WasmPlugin
metadata: {name: second}
spec: {targetRefs: [{kind: Service, name: web}], url: "oci://registry.test/b:1", imagePullPolicy: IfNotPresent, phase: AUTHN, priority: 5}
---
apiVersion: extensions.istio.io/v1alpha1
kind: TrafficExtension
metadata: {name: third}
spec: {selector: {matchLabels: {app: web}}, phase: AUTHN, priority: 5, match: [{mode: CLIENT}], lua: {inlineCode: "-- a"}}
---
apiVersion: extensions.istio.io/v1alpha1
kind: TrafficExtension
metadata: {name: fourth}
spec: {phase: AUTHN, priority: 5, wasm: {url: "oci://registry.test/c:1"}}
# Scene: scripts and processors
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: script}
spec:
  workloadSelector: {labels: {app: web}}
  priority: 0
  configPatches:
  - applyTo: HTTP_FILTER
    match:
      context: SIDECAR_INBOUND
      proxy: {proxyVersion: ^1.*, metadata: {NAMESPACE: default}}
      listener:
        portName: http
        portNumber: 8080
        filterChain: {filter: {name: envoy.filters.network.http_connection_manager, subFilter: {name: envoy.filters.http.router}}}
    patch:
      operation: INSERT_BEFORE
      value:
        name: envoy.filters.http.lua
        typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua, inline_code: "-- a"}
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: processor}
spec:
  configPatches:
  - applyTo: HTTP_FILTER
    match: {context: SIDECAR_INBOUND, listener: {name: virtualInbound, filterChain: {destinationPort: 8080}}}
    patch:
      operation: ADD
      filterClass: STATS
      value:
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.ext_proc.v3.ExternalProcessor
          grpc_service: {envoy_grpc: {cluster_name: "outbound|80||far.test"}}
          message_timeout: 1s
          max_message_timeout: 5s
          allow_mode_override: true
          failure_mode_allow: true
          mutation_rules: {allow_all_routing: true, allow_envoy: true}
          processing_mode: {request_header_mode: SKIP, request_body_mode: BUFFERED, response_trailer_mode: SEND}
# Scene: local limit
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: limit}
spec:
  configPatches:
  - applyTo: HTTP_FILTER
    match: {context: SIDECAR_INBOUND}
    patch:
      operation: INSERT_FIRST
      value:
        name: envoy.filters.http.local_ratelimit
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit
          token_bucket: {max_tokens: 5, tokens_per_fill: 2, fill_interval: 60s}
          filter_enabled: {default_value: {numerator: 50, denominator: HUNDRED}}
          filter_enforced: {default_value: {numerator: 50, denominator: HUNDRED}}
          status: {code: 503}
          enable_x_ratelimit_headers: DRAFT_VERSION_03
          response_headers_to_add: [{header: {key: x-a, value: b}}]
# Scene: local limit of one route
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: limit}
spec:
  configPatches:
  - applyTo: HTTP_ROUTE
    match: {context: SIDECAR_INBOUND, routeConfiguration: {vhost: {route: {name: login}}}}
    patch:
      operation: MERGE
      value:
        request_headers_to_add: [{header: {key: x-a, value: b}, append_action: ADD_IF_ABSENT}]
        response_headers_to_remove: [x-b]
        typed_per_filter_config:
          envoy.filters.http.local_ratelimit:
            token_bucket: {max_tokens: 5, fill_interval: 60s}
            descriptors: [{entries: [{key: a, value: b}], token_bucket: {max_tokens: 1, fill_interval: 60s}}]
# Scene: local limit by reference
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: limit}
spec:
  targetRefs: [{kind: Service, name: web}]
  configPatches:
  - applyTo: HTTP_FILTER
    patch:
      operation: INSERT_FIRST
      value:
        name: envoy.filters.http.local_ratelimit
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit
          token_bucket: {max_tokens: 5, fill_interval: 60s}
# Scene: limit of the mesh
apiVersion: v1
kind: ConfigMap
metadata: {name: limits}
data:
  limits.yaml:
    domain: shop
    descriptors:
    - {key: page, value: login, shadow_mode: true, rate_limit: {name: a, unit: minute, requests_per_unit: 20, replaces: [{name: b}]}}
    - {key: user, value: a*, share_threshold: true, rate_limit: {name: b, unit: minute, requests_per_unit: 20}}
    - {key: staff, rate_limit: {unlimited: true}}
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: limit}
spec:
  configPatches:
  - applyTo: HTTP_FILTER
    patch:
      operation: INSERT_FIRST
      value:
        name: envoy.filters.http.ratelimit
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
          domain: shop
          timeout: 1s
          failure_mode_deny: true
          rate_limit_service: {grpc_service: {envoy_grpc: {cluster_name: "outbound|80||helper.default.svc.cluster.local"}}}
  - applyTo: VIRTUAL_HOST
    match: {routeConfiguration: {portNumber: 8080, vhost: {name: "inbound|http|80"}}}
    patch:
      operation: MERGE
      value:
        rate_limits:
        - actions:
          - request_headers: {header_name: x-user, descriptor_key: user}
          - remote_address: {}
          - masked_remote_address: {v4_prefix_mask_len: 24}
          - generic_key: {descriptor_key: page, descriptor_value: login}
          - header_value_match: {descriptor_value: login, headers: [{name: ":path", prefix_match: /login}]}
          - query_parameters: {query_parameter_name: key, descriptor_key: key}
          - metadata: {descriptor_key: user, metadata_key: {key: envoy.filters.http.jwt_authn, path: [{key: payload}, {key: sub}]}}
          - source_cluster: {}
          - destination_cluster: {}
# Scene: telemetry
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data:
  mesh:
    extensionProviders: [{name: spans, opentelemetry: {service: web.default.svc.cluster.local, port: 80}}]
---
apiVersion: telemetry.istio.io/v1
kind: Telemetry
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  tracing:
  - providers: [{name: spans}]
    match: {mode: CLIENT}
    randomSamplingPercentage: 20
    disableSpanReporting: false
    disableContextPropagation: false
    enableIstioTags: false
    useRequestIdForTraceSampling: false
    customTags:
      a: {literal: {value: b}}
      b: {header: {name: x-a, defaultValue: c}}
      c: {environment: {name: A, defaultValue: d}}
      d: {formatter: {value: "%PROTOCOL%"}}
  accessLogging: [{providers: [{name: envoy}], match: {mode: SERVER}, disabled: false, filter: {expression: response.code >= 400}}]
  metrics:
  - providers: [{name: prometheus}]
    reportingInterval: 10s
    overrides:
    - {match: {metric: REQUEST_COUNT, mode: CLIENT}, tagOverrides: {a: {value: response.code + 1}, b: {operation: REMOVE}}}
    - {match: {customMetric: istio_request_bytes}, disabled: true}
# Scene: telemetry of a service
apiVersion: telemetry.istio.io/v1
kind: Telemetry
metadata: {name: web}
spec: {targetRefs: [{kind: Service, name: web}], accessLogging: [{providers: [{name: envoy}]}]}
