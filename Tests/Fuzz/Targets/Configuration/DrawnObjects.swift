/// Objects with extreme numbers, long lists that multiply, cycles and scripts, over few names so that they meet.
///
/// Every endpoint is the target's own backend, and nothing is passed through to other hosts.
struct DrawnObjects {
  var draws: Draws
  let backend: UInt16
  /// Whether a request may rightly wait for long: for a delay, a retry, a name or a free connection.
  private(set) var mayDelay = false

  init(_ bytes: [UInt8], backend: UInt16) { (draws, self.backend) = (Draws(bytes), backend) }

  static let hosts = ["web", "other", "h0.example.com", "h1.example.com"]
  static let gatewayPort: UInt16 = 80

  mutating func next() -> String {
    draws.room = 500
    let name = draws.pick("a", "b")
    switch draws.below(16) {
    case 0, 1, 2: return istio("VirtualService", name, virtualService())
    case 3: return istio("VirtualService", "leaf-\(name)", "http: \(routes(mayDelegate: false))")
    case 4, 5: return istio("DestinationRule", name, destinationRule())
    case 6: return object("v1", "Service", draws.pick("web", "other"), service())
    case 7: return istio("ServiceEntry", name, serviceEntry())
    case 8: return istio("Gateway", name, gateway())
    case 9: return object("gateway.networking.k8s.io/v1", "HTTPRoute", name, httpRoute())
    case 10: return object("gateway.networking.k8s.io/v1", "Gateway", name, listeners())
    case 11: return object("security.istio.io/v1", "AuthorizationPolicy", name, policy())
    case 12, 13: return object("networking.istio.io/v1alpha3", "EnvoyFilter", name, localRateLimit())
    case 14: return object("extensions.istio.io/v1alpha1", "TrafficExtension", name, "lua: {inlineCode: '\(script())'}")
    default: return istio("Sidecar", "only", sidecar())
    }
  }

  private func object(_ version: String, _ kind: String, _ name: String, _ spec: String) -> String {
    "{apiVersion: \(version), kind: \(kind), metadata: {name: \(name), namespace: default}, spec: {\(spec)}}"
  }

  private func istio(_ kind: String, _ name: String, _ spec: String) -> String {
    object("networking.istio.io/v1", kind, name, spec)
  }

  // MARK: Routes

  private mutating func virtualService() -> String {
    let hosts =
      draws.oneIn(3)
      ? draws.list { "h\($1).example.com" } : draws.pick("[web]", "[web]", "[other]", "['*.example.com']", "['*.local']")
    let gateways = draws.pick("[mesh]", "[mesh, a]", "[mesh, a, b]")
    let tcp = draws.maybe("tcp") { $0.list { draws, _ in "{route: \(Self.destinations(&draws))}" } }
    return "\(tcp)hosts: \(hosts), gateways: \(gateways), http: \(routes(mayDelegate: true))"
  }

  private mutating func routes(mayDelegate: Bool) -> String {
    let delegates = mayDelegate && draws.oneIn(3)
    let count = draws.count()
    return "[" + (0..<count).map { route(isLast: $0 == count - 1, delegates: delegates) }.joined(separator: ", ") + "]"
  }

  private mutating func route(isLast: Bool, delegates: Bool) -> String {
    var fields = isLast ? "" : "match: \(draws.list { draws, index in "{uri: \(Self.match(&draws, index))}" }), "
    // The others are there for their number.
    guard isLast || draws.room > 0 && draws.oneIn(8) else {
      return "{\(fields)" + (delegates ? "delegate: {name: leaf-a}}" : "route: [{destination: {host: web}}]}")
    }
    fields += draws.maybe("timeout") { $0.duration() }
    fields += draws.maybe("headers") { draws in
      let values = draws.map { "x-\($1): '\($0.pick("%REQ(x-long)%", "%REQ(x-long):2147483647%", "%START_TIME(%9f)%", "a"))'" }
      return "{\(draws.pick("request", "response")): {\(draws.pick("set", "add")): \(values)}}"
    }
    fields += draws.maybe("rewrite") {
      #"{uriRegexRewrite: {match: '\#($0.pick("(a)", "(.*)", "(x?)"))', rewrite: '/\1\#($0.text())'}}"#
    }
    fields += draws.maybe("mirrors") {
      $0.list(upTo: 40) { draws, _ in "{destination: {host: \(draws.pick("web", "other"))}}" }
    }
    fields += draws.maybe("corsPolicy") { "{allowOrigins: \($0.list(Self.match)), maxAge: \($0.pick("1s", "2562047h"))}" }
    let waits =
      draws.maybe("fault", oneIn: 8) { "{delay: {fixedDelay: \($0.duration()), percentage: {value: \($0.percent())}}}" }
      + draws.maybe("retries", oneIn: 8) {
        "{attempts: \($0.number(upTo: Int(Int32.max))), perTryTimeout: \($0.duration()), backoff: \($0.duration()), retryOn: '200,5xx'}"
      }
    mayDelay = mayDelay || !waits.isEmpty
    let action =
      delegates ? "delegate: {name: \(draws.pick("leaf-a", "leaf-b", "a", "b"))}" : "route: \(Self.destinations(&draws))"
    return "{\(fields)\(waits)\(action)}"
  }

  private static func match(_ draws: inout Draws, _ index: Int) -> String {
    draws.oneIn(8) ? "{regex: '\(draws.pick(".*", "/a{1000}", #"\pL{4}"#, "(a*)*b"))'}" : "{prefix: /p\(index)}"
  }

  private static func destinations(_ draws: inout Draws) -> String {
    draws.list { draws, _ in
      let subset = draws.maybe("subset") { $0.pick("v0", "v1") }
      return "{destination: {\(subset)host: \(hosts[draws.below(hosts.count)])}, weight: \(draws.number(upTo: 1 << 23))}"
    }
  }

  private mutating func gateway() -> String {
    let servers = draws.list { draws, index in
      let hosts = draws.oneIn(2) ? "['*']" : draws.list { "h\($1).example.com" }
      return "{port: {number: \(Int(Self.gatewayPort) + index), name: http-\(index), protocol: HTTP}, hosts: \(hosts)}"
    }
    return "selector: {app: gateway}, servers: \(servers)"
  }

  private mutating func listeners() -> String {
    let listeners = draws.list(upTo: 64) { draws, index in
      let place =
        draws.oneIn(2) ? "port: \(Int(Self.gatewayPort) + index)" : "port: \(Self.gatewayPort), hostname: h\(index).example.com"
      return "{name: l\(index), \(place), protocol: HTTP}"
    }
    return "gatewayClassName: istio, listeners: \(listeners)"
  }

  private mutating func httpRoute() -> String {
    let parents = draws.pick(
      "[{name: a}, {name: b}]", "[{name: a, sectionName: l0}]", "[{group: '', kind: Service, name: web}]",
      "[{group: networking.istio.io, kind: ServiceEntry, name: a}]")
    let hostnames = draws.maybe("hostnames", oneIn: 2) { $0.list(upTo: 16) { "h\($1).example.com" } }
    let rules = draws.list(upTo: 16) { draws, _ in
      let matches = draws.list(upTo: 64) { "{path: {value: /\($1 == 0 ? "" : String(repeating: "p", count: $1))}}" }
      let filters = draws.maybe("filters") { draws in
        "[{type: RequestHeaderModifier, requestHeaderModifier: {set: \(draws.list(upTo: 16) { "{name: x-\($1), value: \($0.text())}" })}}]"
      }
      let session = draws.maybe("sessionPersistence") { "{absoluteTimeout: \($0.pick("1s", "2562047h"))}" }
      let backends = draws.list(upTo: 16) { draws, _ in "{name: web, port: 80, weight: \(draws.number(upTo: 1_000_000))}" }
      return "{\(filters)\(session)matches: \(matches), backendRefs: \(backends)}"
    }
    return "\(hostnames)parentRefs: \(parents), rules: \(rules)"
  }

  // MARK: Services

  private mutating func service() -> String {
    guard !draws.oneIn(4) else {
      mayDelay = true
      return "type: ExternalName, externalName: \(draws.pick("web", "other")).default.svc.cluster.local"
    }
    let backend = backend
    return "selector: {app: web}, ports: \(draws.list { "{port: \(80 + $1), name: http-\($1), targetPort: \(backend)}" })"
  }

  private mutating func serviceEntry() -> String {
    let backend = backend
    let hosts = draws.list(upTo: 256) { "h\($1).example.com" }
    let ports = draws.list { "{number: \(80 + $1), name: http-\($1), protocol: HTTP, targetPort: \(backend)}" }
    let endpoints = draws.list { draws, index in
      "{address: 127.0.0.1, weight: \(draws.number()), locality: r\(index % 3)/z, labels: {version: v\(index % 2)}}"
    }
    return "hosts: \(hosts), ports: \(ports), resolution: STATIC, endpoints: \(endpoints)"
  }

  private mutating func destinationRule() -> String {
    let host = draws.pick("web", "other", "h0.example.com", "'*.example.com'", "'*'")
    let subsets = draws.maybe("subsets", oneIn: 2) { $0.list { "{name: v\($1), labels: {version: v\($1)}}" } }
    var balancer = draws.maybe("warmup") {
      "{duration: \($0.duration()), minimumPercent: \($0.percent()), aggression: \($0.pick("1e-300", "1", "1000000"))}"
    }
    balancer += draws.maybe("localityLbSetting") { _ in "{distribute: [{from: '*', to: {r0/*: 99, r1/*: 1}}]}" }
    let table = draws.pick(
      "ringHash: {minimumRingSize: 1}", "ringHash: {minimumRingSize: 8388608}", "maglev: {tableSize: 2}",
      "maglev: {tableSize: 4999999}")
    balancer +=
      draws.oneIn(4)
      ? "consistentHash: {httpCookie: {name: c, ttl: \(draws.duration())}, \(table)}"
      : "simple: \(draws.pick("ROUND_ROBIN", "LEAST_REQUEST", "RANDOM"))"
    var policy = draws.maybe("outlierDetection") {
      "{consecutive5xxErrors: \($0.number()), interval: \($0.duration()), baseEjectionTime: \($0.duration()), maxEjectionPercent: 100}"
    }
    policy += draws.maybe("retryBudget") {
      "{percent: \($0.percent()), minRetryConcurrency: \($0.number()), budgetInterval: \($0.duration())}"
    }
    let pool = draws.maybe("connectionPool") { draws in
      let most = draws.number(upTo: Int(Int32.max))
      return """
        {tcp: {maxConnections: \(most), connectTimeout: \(draws.duration()), maxConnectionDuration: \(draws.duration()),
          tcpKeepalive: {probes: \(draws.number()), time: \(draws.duration()), interval: \(draws.duration())}},
         http: {http2MaxRequests: \(most), maxRequestsPerConnection: \(most), maxConcurrentStreams: \(most), maxRetries: \(most),
          idleTimeout: \(draws.duration()), h2UpgradePolicy: \(draws.pick("UPGRADE", "DEFAULT")),
          http2KeepAlive: {interval: \(draws.duration()), timeout: \(draws.duration())}}}
        """
    }
    mayDelay = mayDelay || !pool.isEmpty
    return "\(subsets)host: \(host), trafficPolicy: {\(policy)\(pool)loadBalancer: {\(balancer)}}"
  }

  private mutating func sidecar() -> String {
    let own = draws.list { "{port: {number: \(80 + $1), protocol: HTTP, name: p\($1)}, bind: 127.0.0.1, hosts: ['*/*']}" }
    return "egress: \(own.dropLast()), {hosts: ['*/*']}]"
  }

  // MARK: Policies and scripts

  /// The mesh's providers `web` and `other` are these services, so that policies can ask each other.
  private mutating func policy() -> String {
    let action = draws.pick("ALLOW", "DENY", "AUDIT", "CUSTOM, provider: {name: web}", "CUSTOM, provider: {name: other}")
    let rules = draws.list { draws, rule in
      "{to: [{operation: {paths: \(draws.list { draws, index in draws.oneIn(4) ? "'*'" : "'/r\(rule)/\(index)*'" })}}]}"
    }
    return
      "\(draws.maybe("selector", oneIn: 2) { "{matchLabels: {app: \($0.pick("web", "other"))}}" })action: \(action), rules: \(rules)"
  }

  private mutating func localRateLimit() -> String {
    let share = "{default_value: {numerator: \(draws.pick(100, 1_000_000))}}"
    return """
      configPatches: [{applyTo: HTTP_FILTER, match: {context: \(draws.pick("SIDECAR_INBOUND", "GATEWAY"))},
       patch: {operation: INSERT_BEFORE, value: {name: envoy.filters.http.local_ratelimit, typed_config: {
        "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit, stat_prefix: limit,
        token_bucket: {max_tokens: \(draws.number()), tokens_per_fill: \(draws.pick(1, 1, 1, 1 << 31)), fill_interval: \(draws.duration())},
        filter_enabled: \(share), filter_enforced: \(share), enable_x_ratelimit_headers: DRAFT_VERSION_03}}}}]
      """
  }

  private mutating func script() -> String {
    let number = draws.pick("-1", "0/0", "1/0", "2^31", "2^53", "-2^63", "1e308", "1")
    let body = draws.pick(
      "local function f() return 1 + f() end f()", "local function f() coroutine.wrap(f)() end f()",
      #"local function f() string.gsub("a", ".", f) end f()"#, "local function f() table.sort({2, 1}, f) end f()",
      "local t = setmetatable({}, {__index = function(t, k) return t[k + 1] end}) return t[1]",
      #"string.rep("x", \#(number))"#, #"h:respond({[":status"] = \#(number)}, "")"#,
      #"h:headers():getAtIndex("host", \#(number))"#,
      "h:body(true):getBytes(\(number), \(draws.pick("1", "2^53", "-1")))",
      "h:timestamp(\(number)) h:timestampString(\(number))",
      #"for i = 1, 300 do h:headers():add("x-" .. i, string.rep("x", 10000)) end"#,
      #"local t = {} t.t = t h:streamInfo():dynamicMetadata():set("a", "b", t)"#,
      #"h:httpCall("outbound|80||web.default.svc.cluster.local", {[":method"] = "GET", [":path"] = "/", [":authority"] = "web"}, "", \#(number))"#
    )
    mayDelay = mayDelay || body.contains("httpCall")
    return "function \(draws.pick("envoy_on_request", "envoy_on_response"))(h) \(body) end"
  }
}
