/// Objects with extreme numbers, long lists that multiply, cycles and scripts, over few names so that they meet.
///
/// Every endpoint is the target's own backend, and nothing is passed through to other hosts.
struct DrawnObjects {
  var choices: Choices
  let backend: UInt16
  /// Whether a request may rightly wait for long: for a delay, a retry, a name or a free connection.
  var mayDelay = false

  init(_ bytes: [UInt8], backend: UInt16) { (choices, self.backend) = (Choices(bytes), backend) }

  static let hosts = ["web", "other", "h0.example.com", "h1.example.com"]
  static let gatewayPort: UInt16 = 80

  mutating func next() -> String {
    choices.room = 500
    let name = choices.pick("a", "b")
    switch choices.below(16) {
    case 0, 1, 2: return istio("VirtualService", name, virtualService())
    case 3: return istio("VirtualService", "leaf-\(name)", "http: \(routes(mayDelegate: false))")
    case 4, 5: return istio("DestinationRule", name, destinationRule())
    case 6: return object("v1", "Service", choices.pick("web", "other"), service())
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

  mutating func virtualService() -> String {
    let hosts =
      choices.oneIn(3)
      ? choices.list { "h\($1).example.com" } : choices.pick("[web]", "[web]", "[other]", "['*.example.com']", "['*.local']")
    let gateways = choices.pick("[mesh]", "[mesh, a]", "[mesh, a, b]")
    let tcp = choices.maybe("tcp") { $0.list { choices, _ in "{route: \(Self.destinations(&choices))}" } }
    return "\(tcp)hosts: \(hosts), gateways: \(gateways), http: \(routes(mayDelegate: true))"
  }

  private mutating func routes(mayDelegate: Bool) -> String {
    let delegates = mayDelegate && choices.oneIn(3)
    let count = choices.count()
    return "[" + (0..<count).map { route(isLast: $0 == count - 1, delegates: delegates) }.joined(separator: ", ") + "]"
  }

  private mutating func route(isLast: Bool, delegates: Bool) -> String {
    var fields = isLast ? "" : "match: \(choices.list { choices, index in "{uri: \(Self.match(&choices, index))}" }), "
    // The others are there for their number.
    guard isLast || choices.room > 0 && choices.oneIn(8) else {
      return "{\(fields)" + (delegates ? "delegate: {name: leaf-a}}" : "route: [{destination: {host: web}}]}")
    }
    fields += choices.maybe("timeout") { $0.duration() }
    fields += choices.maybe("headers") { choices in
      let values = choices.map {
        "x-\($1): '\($0.pick("%REQ(x-long)%", "%REQ(x-long):2147483647%", "%START_TIME(%9f)%", "a"))'"
      }
      return "{\(choices.pick("request", "response")): {\(choices.pick("set", "add")): \(values)}}"
    }
    fields += choices.maybe("rewrite") {
      #"{uriRegexRewrite: {match: '\#($0.pick("(a)", "(.*)", "(x?)"))', rewrite: '/\1\#($0.text())'}}"#
    }
    fields += choices.maybe("mirrors") {
      $0.list(upTo: 40) { choices, _ in "{destination: {host: \(choices.pick("web", "other"))}}" }
    }
    fields += choices.maybe("corsPolicy") { "{allowOrigins: \($0.list(Self.match)), maxAge: \($0.pick("1s", "2562047h"))}" }
    let waits =
      choices.maybe("fault", oneIn: 8) { "{delay: {fixedDelay: \($0.duration()), percentage: {value: \($0.percent())}}}" }
      + choices.maybe("retries", oneIn: 8) {
        "{attempts: \($0.number(upTo: Int(Int32.max))), perTryTimeout: \($0.duration()), backoff: \($0.duration()), retryOn: '200,5xx'}"
      }
    mayDelay = mayDelay || !waits.isEmpty
    let action =
      delegates ? "delegate: {name: \(choices.pick("leaf-a", "leaf-b", "a", "b"))}" : "route: \(Self.destinations(&choices))"
    return "{\(fields)\(waits)\(action)}"
  }

  private static func match(_ choices: inout Choices, _ index: Int) -> String {
    choices.oneIn(8) ? "{regex: '\(choices.pick(".*", "/a{1000}", #"\pL{4}"#, "(a*)*b"))'}" : "{prefix: /p\(index)}"
  }

  private static func destinations(_ choices: inout Choices) -> String {
    choices.list { choices, _ in
      let subset = choices.maybe("subset") { $0.pick("v0", "v1") }
      return "{destination: {\(subset)host: \(hosts[choices.below(hosts.count)])}, weight: \(choices.number(upTo: 1 << 23))}"
    }
  }

  mutating func gateway() -> String {
    let servers = choices.list { choices, index in
      let hosts = choices.oneIn(2) ? "['*']" : choices.list { "h\($1).example.com" }
      return "{port: {number: \(Int(Self.gatewayPort) + index), name: http-\(index), protocol: HTTP}, hosts: \(hosts)}"
    }
    return "selector: {app: gateway}, servers: \(servers)"
  }

  mutating func listeners() -> String {
    let listeners = choices.list(upTo: 64) { choices, index in
      let place =
        choices.oneIn(2)
        ? "port: \(Int(Self.gatewayPort) + index)" : "port: \(Self.gatewayPort), hostname: h\(index).example.com"
      return "{name: l\(index), \(place), protocol: HTTP}"
    }
    return "gatewayClassName: istio, listeners: \(listeners)"
  }

  mutating func httpRoute() -> String {
    let parents = choices.pick(
      "[{name: a}, {name: b}]", "[{name: a, sectionName: l0}]", "[{group: '', kind: Service, name: web}]",
      "[{group: networking.istio.io, kind: ServiceEntry, name: a}]")
    let hostnames = choices.maybe("hostnames", oneIn: 2) { $0.list(upTo: 16) { "h\($1).example.com" } }
    let rules = choices.list(upTo: 16) { choices, _ in
      let matches = choices.list(upTo: 64) { "{path: {value: /\($1 == 0 ? "" : String(repeating: "p", count: $1))}}" }
      let filters = choices.maybe("filters") { choices in
        "[{type: RequestHeaderModifier, requestHeaderModifier: {set: \(choices.list(upTo: 16) { "{name: x-\($1), value: \($0.text())}" })}}]"
      }
      let session = choices.maybe("sessionPersistence") { "{absoluteTimeout: \($0.pick("1s", "2562047h"))}" }
      let backends = choices.list(upTo: 16) { choices, _ in "{name: web, port: 80, weight: \(choices.number(upTo: 1_000_000))}"
      }
      return "{\(filters)\(session)matches: \(matches), backendRefs: \(backends)}"
    }
    return "\(hostnames)parentRefs: \(parents), rules: \(rules)"
  }

  // MARK: Services

  mutating func service() -> String {
    guard !choices.oneIn(4) else {
      mayDelay = true
      return "type: ExternalName, externalName: \(choices.pick("web", "other")).default.svc.cluster.local"
    }
    let backend = backend
    return "selector: {app: web}, ports: \(choices.list { "{port: \(80 + $1), name: http-\($1), targetPort: \(backend)}" })"
  }

  mutating func serviceEntry() -> String {
    let backend = backend
    let hosts = choices.list(upTo: 256) { "h\($1).example.com" }
    let ports = choices.list { "{number: \(80 + $1), name: http-\($1), protocol: HTTP, targetPort: \(backend)}" }
    let endpoints = choices.list { choices, index in
      "{address: 127.0.0.1, weight: \(choices.number()), locality: r\(index % 3)/z, labels: {version: v\(index % 2)}}"
    }
    return "hosts: \(hosts), ports: \(ports), resolution: STATIC, endpoints: \(endpoints)"
  }

  mutating func destinationRule() -> String {
    let host = choices.pick("web", "other", "h0.example.com", "'*.example.com'", "'*'")
    let subsets = choices.maybe("subsets", oneIn: 2) { $0.list { "{name: v\($1), labels: {version: v\($1)}}" } }
    var balancer = choices.maybe("warmup") {
      "{duration: \($0.duration()), minimumPercent: \($0.percent()), aggression: \($0.pick("1e-300", "1", "1000000"))}"
    }
    balancer += choices.maybe("localityLbSetting") { _ in "{distribute: [{from: '*', to: {r0/*: 99, r1/*: 1}}]}" }
    let table = choices.pick(
      "ringHash: {minimumRingSize: 1}", "ringHash: {minimumRingSize: 8388608}", "maglev: {tableSize: 2}",
      "maglev: {tableSize: 4999999}")
    balancer +=
      choices.oneIn(4)
      ? "consistentHash: {httpCookie: {name: c, ttl: \(choices.duration())}, \(table)}"
      : "simple: \(choices.pick("ROUND_ROBIN", "LEAST_REQUEST", "RANDOM"))"
    var policy = choices.maybe("outlierDetection") {
      "{consecutive5xxErrors: \($0.number()), interval: \($0.duration()), baseEjectionTime: \($0.duration()), maxEjectionPercent: 100}"
    }
    policy += choices.maybe("retryBudget") {
      "{percent: \($0.percent()), minRetryConcurrency: \($0.number()), budgetInterval: \($0.duration())}"
    }
    let pool = choices.maybe("connectionPool") { choices in
      let most = choices.number(upTo: Int(Int32.max))
      return """
        {tcp: {maxConnections: \(most), connectTimeout: \(choices.duration()), maxConnectionDuration: \(choices.duration()),
          tcpKeepalive: {probes: \(choices.number()), time: \(choices.duration()), interval: \(choices.duration())}},
         http: {http2MaxRequests: \(most), maxRequestsPerConnection: \(most), maxConcurrentStreams: \(most), maxRetries: \(most),
          idleTimeout: \(choices.duration()), h2UpgradePolicy: \(choices.pick("UPGRADE", "DEFAULT")),
          http2KeepAlive: {interval: \(choices.duration()), timeout: \(choices.duration())}}}
        """
    }
    mayDelay = mayDelay || !pool.isEmpty
    return "\(subsets)host: \(host), trafficPolicy: {\(policy)\(pool)loadBalancer: {\(balancer)}}"
  }

  mutating func sidecar() -> String {
    let own = choices.list { "{port: {number: \(80 + $1), protocol: HTTP, name: p\($1)}, bind: 127.0.0.1, hosts: ['*/*']}" }
    return "egress: \(own.dropLast()), {hosts: ['*/*']}]"
  }

  // MARK: Policies and scripts

  /// The mesh's providers `web` and `other` are these services, so that policies can ask each other.
  mutating func policy() -> String {
    let action = choices.pick("ALLOW", "DENY", "AUDIT", "CUSTOM, provider: {name: web}", "CUSTOM, provider: {name: other}")
    let rules = choices.list { choices, rule in
      "{to: [{operation: {paths: \(choices.list { choices, index in choices.oneIn(4) ? "'*'" : "'/r\(rule)/\(index)*'" })}}]}"
    }
    return
      "\(choices.maybe("selector", oneIn: 2) { "{matchLabels: {app: \($0.pick("web", "other"))}}" })action: \(action), rules: \(rules)"
  }

  mutating func localRateLimit() -> String {
    let share = "{default_value: {numerator: \(choices.pick(100, 1_000_000))}}"
    return """
      configPatches: [{applyTo: HTTP_FILTER, match: {context: \(choices.pick("SIDECAR_INBOUND", "GATEWAY"))},
       patch: {operation: INSERT_BEFORE, value: {name: envoy.filters.http.local_ratelimit, typed_config: {
        "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit, stat_prefix: limit,
        token_bucket: {max_tokens: \(choices.number()), tokens_per_fill: \(choices.pick(1, 1, 1, 1 << 31)), fill_interval: \(choices.duration())},
        filter_enabled: \(share), filter_enforced: \(share), enable_x_ratelimit_headers: DRAFT_VERSION_03}}}}]
      """
  }

  mutating func script() -> String {
    let number = choices.pick("-1", "0/0", "1/0", "2^31", "2^53", "-2^63", "1e308", "1")
    let body = choices.pick(
      "local function f() return 1 + f() end f()", "local function f() coroutine.wrap(f)() end f()",
      #"local function f() string.gsub("a", ".", f) end f()"#, "local function f() table.sort({2, 1}, f) end f()",
      "local t = setmetatable({}, {__index = function(t, k) return t[k + 1] end}) return t[1]",
      #"string.rep("x", \#(number))"#, #"h:respond({[":status"] = \#(number)}, "")"#,
      #"h:headers():getAtIndex("host", \#(number))"#,
      "h:body(true):getBytes(\(number), \(choices.pick("1", "2^53", "-1")))",
      "h:timestamp(\(number)) h:timestampString(\(number))",
      #"for i = 1, 300 do h:headers():add("x-" .. i, string.rep("x", 10000)) end"#,
      #"local t = {} t.t = t h:streamInfo():dynamicMetadata():set("a", "b", t)"#,
      #"h:httpCall("outbound|80||web.default.svc.cluster.local", {[":method"] = "GET", [":path"] = "/", [":authority"] = "web"}, "", \#(number))"#
    )
    mayDelay = mayDelay || body.contains("httpCall")
    return "function \(choices.pick("envoy_on_request", "envoy_on_response"))(h) \(body) end"
  }
}
