# The differences that the twins may find. docs/reference/differences.md and xds.md state those that users meet.
#
# Each key but `reason` is a regular expression, and all have to match: `pair`, the `part` that differs, the `values` of both ways, the
# applications that they have `reached`, the `call` with its way and status, and one `field` of the configuration. ` and ` joins two
# expressions. A rule with only a pair and a field leaves that pair out for such configurations.

- {pair: capture, call: 'www\.test', reason: 'A captured call to an outside address leaves as it would without the mesh, and `apply` says so.'}
- {pair: capture|age, values: unknown name, reason: A captured client resolves names itself.}
- {pair: version, part: received (version|method)|body, call: 'www\.test|carried', reason: 'A call to an outside address keeps its protocol, and so does one that is passed on unread.'}
- {pair: version, part: received (version|method)|body, field: useClientProtocol, reason: That is what the field asks for.}
- pair: node
  part: response (x-envoy-upstream-service-time|server|s|x-session|mesh-session-.*|set-cookie)$
  values: None
  call: got [345]|^POST grpc
  reason: A reply of the workload's side is an upstream's response only between nodes, so only there is it timed and renamed, and begins a session.
- {pair: node, part: ' (server|x-envoy-upstream-service-time|x-script|x-ratelimit-.*)$', field: filters.externalAuth|action=CUSTOM, reason: The same holds for an authorizer's answer.}
- {pair: node|envoy|release, part: body|grpc-message, values: retried and the latest, reason: The text of a 503 counts the attempts of the node that writes it.}
- pair: node|version|capture|age|envoy|release
  part: reached
  values: '^\[''guard''\] \| \[\]|^\[\] \| \[''guard''\]'
  call: ^(POST|PUT)
  reason: A request is mirrored once its body has arrived, and a refusal may come first.
- {pair: node|version|capture|age|release, part: reached, values: '^\[''guard''\] \| \[\]|^\[\] \| \[''guard''\]', field: ^(EnvoyFilter|TrafficExt|Wasm), reason: 'The same, while a filter holds its end.'}
- {pair: node|envoy, part: received version|response grpc-, call: ^POST grpc, field: ^Service.ports, reason: 'Only the caller''s node knows all that asks for HTTP/2 at a port which a Service declares as HTTP/1.1.'}
- {pair: node|envoy, call: "'fail|hang up", field: set.x-envoy-retry-on, reason: Only Envoy and another node read a retry header that a route sets.}
- pair: node|explain|release
  field: \.tls\.mode=(SIMPLE|MUTUAL)|^BackendTLSPolicy
  reason: Only the caller's node can read a request that it encrypts for the application. Other nodes authorize the connection.

- {pair: explain, values: 'would refuse this request.* \| 400|as an opaque connection', reason: It says in words that it has no answer.}
- {pair: explain|age|envoy|release, field: gatewayTopology.proxyProtocol, reason: 'The clients send no PROXY header, which only a new connection needs.'}
- {pair: explain, values: '\[\]$|413$|403$', field: externalAuth|=CUSTOM, reason: It asks no authorizer.}
- {pair: explain, part: status|reached, field: 'ExternalProcessor|inline_?[cC]ode', reason: It runs no filter.}
- {pair: explain, part: reached, call: ' (tcp|tls)://', field: \.wasm, reason: Nor does it know that a filter closes an HTTP port to other connections.}
- {pair: explain, part: reached, call: listed\.test, field: tls\.mode=ISTIO_MUTUAL, reason: It does not know whether a machine outside the mesh speaks TLS.}
- {pair: explain, call: carried, reason: It does not look for requests inside a TCP route.}
- {pair: explain, field: HttpConnectionManager, reason: It does not apply the patches of a workload's listeners.}
- {pair: explain, call: gateway, field: '[iI]pBlocks and matchLabels.istio', reason: It does not know the address of a gateway's client.}
- {pair: explain|envoy, field: 'request.headers\[x-(envoy|forwarded)', reason: 'It does not know the headers that proxies add or remove, and Envoy changes them at another moment.'}

# Envoy and release 0.6.0 compare a path and a host as they were sent, and pass on a client's forwarding headers.
- &readings
  pair: envoy|release
  part: status
  values: '^403 '
  call: &spelled '://[^/ ]*(\S*(//|%2|;|\./|/API|\w/[ ?])|/public[ ?])'
  field: operation\.(paths|notPaths)
  reason: The node judges every reading of a path.
- {<<: *readings, call: ., field: 'operation\.(paths|notPaths) and [rR]ewrite', reason: 'The same, where a rewrite makes the spelling.'}
- {pair: envoy|release, part: status|reached, call: *spelled, field: 'operation\.(paths|notPaths) and =CUSTOM|[mM]irror', reason: 'The same, for authorizers and mirrors.'}
- pair: envoy|release
  part: status|reached
  field: 'operation\.(paths|notPaths) and [rR]ewrite and =CUSTOM|[mM]irror'
  reason: The same, for both.
- {pair: release, part: status, values: '^400 ', field: '(uri\.prefix|uri\.exact|path\.value)=/api/$', reason: A protected route also counts without its final slash.}
- {pair: envoy|release, part: status|reached, field: 'operation\.(hosts|notHosts)=other.test and authority=Other.Test:80', reason: A host that is kept out is kept out with any port.}
- pair: envoy|release
  part: (received|guard's) (x-forwarded-(for|host|port)|x-real-ip|cdn-loop)$
  call: gateway at
  reason: The node's gateway replaces forwarding headers.
- {pair: release, call: x-forwarded-for and gateway at, field: xff_num_trusted_hops|set.x-envoy-retry-on, reason: So the next node no longer reads the client's.}

# Envoy 1.40.
- {pair: envoy, field: ^(EnvoyFilter|TrafficExtension|WasmPlugin)|infrastructure.annotations, reason: Envoy is not given patches or plug-ins.}
- {pair: envoy, field: '\.tls\.mode=(SIMPLE|MUTUAL)|^BackendTLSPolicy', reason: Envoy does not originate TLS towards workloads.}
- {pair: envoy, part: response (server|date|x-request-id|x-envoy-upstream-service-time|grpc-message), reason: Each proxy signs and times responses in its way.}
- {pair: envoy, field: filters.externalAuth, reason: Envoy denies the requests of a route with an authorizer.}
- {pair: envoy, part: (x-envoy-original-host|x-envoy-expected-rq-timeout-ms), reason: 'Only Envoy tells the former, and only the node the latter also of an upgrade.'}
- {pair: envoy, part: reached, call: ^POST grpc, reason: Envoy repeats a gRPC call that has failed as unavailable. The node does so only if a route asks for it.}
- {pair: envoy, part: status, values: '^400 ', reason: Only the node refuses a path that an application may take for that of a stricter route.}
- {pair: envoy, part: status, values: '^413 ', reason: Envoy holds a body against an authorizer's limit only if it arrives in several parts.}
- {pair: envoy, part: body, values: 'Jwks remote fetch is failed|transport failure reason|reset reason.* \| .*reset reason', reason: Each words these failures in its way.}
- pair: envoy
  part: (tracestate|www-authenticate|location|guard's x-envoy-internal|guard's x-forwarded-(for|host)|received (x-forwarded-)?host)$
  reason: Envoy writes these headers a little differently.
- {pair: envoy, part: x-forwarded-client-cert, values: 'URI=;', reason: The same.}
- {pair: envoy, part: status|reached, call: x-envoy-retry-on, reason: Envoy takes no caller for an internal one.}
- {pair: envoy, part: response (set-cookie|s|x-session|mesh-session-.*)$, field: sessionPersistence, reason: Envoy is not given sessions.}
- {pair: envoy, part: received (x-mesh-s|version), call: listed\.test|alias, reason: Envoy does not tell the endpoints or services of one port apart.}
- {pair: envoy, part: status, values: 'open \| closed|closed \| 403', field: port.number=8083|=CUSTOM|hosts=carried, reason: 'Envoy needs an opaque port declared as TCP, and asks no authorizer about it.'}
- pair: envoy
  part: status
  values: 'closed \| 200'
  reached: '\| \[\]$'
  call: ^POST grpc://carried
  field: ^AuthorizationPolicy
  reason: The same. Envoy refuses a gRPC call with 200 and a grpc-status.
- {pair: envoy, part: reached, call: ' ws://', field: '[mM]irror', reason: Only Envoy mirrors an upgrade.}
- {pair: envoy, call: alias|listed, field: 'targetRefs?.kind=Service', reason: Envoy applies the policies of all services in front of a port.}
- {pair: envoy, part: x-envoy-original-path, values: token=, reason: Envoy removes a token only from the path.}
- {pair: envoy, part: x-envoy-original-path, field: envoyDebugHeaders.disabled, reason: Envoy counts it among those headers.}
- {pair: envoy, part: (x-b3-.*|traceparent)$, field: '[sS]ampling|^Telemetry|[tT]racing', reason: Envoy begins a trace context also for a call that it does not sample.}
- {pair: envoy, part: x-forwarded-proto, field: remove=x-forwarded-proto, reason: 'Envoy puts in that of the hop, which is https.'}
- {pair: envoy, part: x-forwarded-proto|x-envoy-, call: carried, reason: 'The same, and it takes what comes inside a TCP route for the word of a proxy.'}
- {pair: envoy, part: path$, values: '\[''//[?'']', reason: Envoy does not merge a path of nothing but slashes.}
- {pair: envoy, part: path$|status, field: 'normalization=NONE and EDGE|[sS]lashes', reason: The node resolves dot segments wherever it treats slashes.}
- {pair: envoy, part: set-cookie, call: "'fail|hang up", reason: Envoy sets its cookie once for each attempt.}
- {pair: envoy, part: x-forwarded-client-cert, field: AllowInsecureFallback, reason: Envoy is not told to ask for a certificate that it need not verify.}
- {pair: envoy, part: reached|attempt-count, call: hang up, reason: Between Envoys a reset of the application is a 503 like any other.}
- {pair: envoy, part: x-request-id|attempt-count, field: (requestId|attemptCount).disabled, reason: 'An Envoy gateway that writes none leaves the client''s.'}
- {pair: envoy, part: response access-control, call: 'got [45]|^POST grpc', reason: Envoy's own refusals lack them.}
- {pair: envoy, call: ^OPTIONS, field: '[cC]ors', reason: 'Envoy answers a preflight after policies and faults, and with more headers.'}
- {pair: envoy, part: status, values: '^30. \| 403', call: gateway, field: scheme=https|httpsRedirect, reason: Envoy asks for an identity before a redirect to HTTPS.}
- {pair: envoy, part: PROXY header, reason: Envoy sends none to a workload.}
- {pair: envoy, call: carried, field: proxyProtocol, reason: So the requests behind it are read.}
- {pair: envoy, field: x-none, reason: 'Envoy leaves a blank before a header''s value, which HTTP/2 forbids.'}
- {pair: envoy, part: 'x-[ad]$', field: route.headers.request and http.headers.request, reason: 'Envoy applies a destination''s header changes before the route''s.'}
- {pair: envoy, part: status|body|response, call: got 503|^POST grpc, field: fault.abort, reason: Only Envoy injects faults without a destination.}
- {pair: envoy, part: response x-a$, field: route.headers.response and http.headers.response, reason: The same holds for responses.}
- {pair: envoy, part: response x-, call: got 503|^POST grpc, field: destination.subset and route.headers.response, reason: "Envoy leaves out the header changes of a destination that does not exist."}
- {pair: envoy, part: x-forwarded-client-cert, field: setCurrentClientCertDetails.(cert|chain), reason: A node tells whole certificates only at gateways.}
