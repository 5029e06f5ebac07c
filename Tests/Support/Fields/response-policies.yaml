# Scene: response policies
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: door}
spec: {gatewayClassName: istio, listeners: [{name: a, hostname: a.test, port: 8080, protocol: HTTP}, {name: b, port: 8080, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, labels: {tier: front}}
spec: {parentRefs: [{name: door}], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: sorry}, data: {response.body: Sorry}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: listener}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: door, sectionName: a}]
  compressor: [{type: Zstd, minContentLength: 100}, {type: Gzip}]
  responseOverride:
  - source: Local
    match: {statusCodes: [{type: Range, range: {start: 502, end: 504}}, {type: Value, value: 404}]}
    response:
      statusCode: 503
      contentType: text/html
      body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: sorry}}
      header: {set: [{name: retry-after, value: "5"}], add: [{name: x-a, value: b}]}
  - match: {responseHeaders: [{name: x-page, value: {type: Prefix, value: a}}]}
    response: {body: {type: Inline, inline: gone}}
  - match: {statusCodes: [{value: 401}]}
    redirect: {scheme: https, hostname: b.test, port: 8080, path: {type: ReplaceFullPath, replaceFullPath: /a}, statusCode: 301}
  retry: {numRetries: 2}
  rateLimit: {type: Local}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: gateway}
spec:
  targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: door}
  compression: [{type: Brotli}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: routes}
spec:
  targetSelectors: [{group: gateway.networking.k8s.io, kind: HTTPRoute, matchLabels: {tier: front}}]
  mergeType: StrategicMerge
  compressor: [{type: Gzip}]
