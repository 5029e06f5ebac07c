import Primitives
import SnapshotModel

// The parts of routes that Envoy and gRPC have in common.

extension V3.RouteMatch {
  static var everything: Self { Self { $0.prefix = "" } }

  /// Translates a match, except its conditions on absent headers, JWT claims and query parameters.
  init(_ match: RouteMatch) {
    self.init()
    switch match.path {
    case nil: self.prefix = ""
    case .exact(let path): self.path = path.decoded
    case .prefix(let prefix): self.prefix = prefix.decoded
    case .regex(let pattern): self.safeRegex.regex = pattern.source
    case .segmentPrefix(let prefix):
      self.safeRegex.regex = "\(match.ignorePathCase ? "(?i)" : "")\(Pattern.quoted(prefix.withoutLastSlash))(/.*)?"
    }
    if match.ignorePathCase { self.caseSensitive = false }
    let pseudoHeaders = [(":scheme", match.scheme), (":method", match.method), (":authority", match.authority)]
    let own = pseudoHeaders.compactMap { name, value in value.map { FieldMatch(name: Array(name.utf8), match: $0) } }
    self.headers = (own + match.headers.filter(\.claim.isEmpty)).map { V3.HeaderMatcher($0) }
  }
}

extension [UInt8] {
  var withoutLastSlash: String { (last == UInt8(ascii: "/") ? Array(dropLast()) : self).decoded }
}

extension V3.HeaderMatcher {
  init(_ field: FieldMatch, isInverted: Bool = false) {
    self.init(field.name.decoded, value: field.match == .present ? nil : V3.StringMatcher(field.match))
    if isInverted { self.invertMatch = true }
  }
}

extension V3.HTTPFault {
  static var filterName: String { "envoy.filters.http.fault" }

  init(_ policy: FaultPolicy) {
    self.init()
    if let delay = policy.delay, delay.duration > .zero {
      self.delay.fixedDelay = delay.duration
      self.delay.percentage = V3.FractionalPercent(partsPerMillion: delay.partsPerMillion)
    }
    switch policy.abort {
    case nil: return
    case .http(let status): self.abort.httpStatus = Int(status)
    case .grpc(let status): self.abort.grpcStatus = Int(status)
    }
    self.abort.percentage = V3.FractionalPercent(partsPerMillion: policy.abortPartsPerMillion)
  }
}

extension V3.HttpFilter {
  static var faults: Self { Self(V3.HTTPFault.filterName, V3.HTTPFault().packed) }
  static func router(_ options: V3.Router = .init()) -> Self { Self("envoy.filters.http.router", options.packed) }
}

extension V3.RetryPolicy {
  /// nil without retries.
  init?(retrying policy: RetryPolicy?) {
    guard let policy, policy.attempts > 0 else { return nil }
    self.init()
    self.retryOn = RetryOnNames.words(for: policy.conditions).joined(separator: ",")
    self.numRetries = policy.attempts
    self.perTryTimeout = policy.perTryTimeout
    self.retriableStatusCodes = policy.statusCodes.map { Int($0) }
    self.retryBackOff.baseInterval = max(policy.backoff, .milliseconds(1))
    guard policy.avoidPreviousHosts else { return }
    self.retryHostPredicate = [.init("envoy.retry_host_predicates.previous_hosts", V3.PreviousHostsPredicate().packed)]
    self.hostSelectionRetryMaxAttempts = 5
  }
}

extension V3.HashPolicy {
  /// The hash policies of the route's destinations that use consistent hashing.
  static func policies(of route: Route, _ snapshot: MeshSnapshot) -> [Self] {
    var keys: [LoadBalancerPolicy.HashKey] = []
    for index in route.destinations.compactMap(\.cluster) {
      if case .consistentHash(let key, _) = snapshot.clusters[index].loadBalancer.algorithm, !keys.contains(key) {
        keys.append(key)
      }
    }
    return keys.map { Self(hashing: $0) }
  }

  private init(hashing key: LoadBalancerPolicy.HashKey) {
    self.init()
    switch key {
    case .header(let name): self.header.headerName = name.decoded
    case .sourceAddress: self.connectionProperties.sourceIp = true
    case .queryParameter(let name): self.queryParameter.name = name.decoded
    case .cookie(let name, let path, let lifetime, let attributes):
      self.cookie.name = name.decoded
      self.cookie.path = path
      self.cookie.ttl = lifetime
      self.cookie.attributes = attributes.map { text in
        let name = text.prefix { $0 != "=" }
        return V3.CookieAttribute {
          $0.name = String(name)
          $0.value = String(text.dropFirst(name.count + 1))
        }
      }
    }
  }
}

extension V3.VirtualHost {
  init(_ name: String, domains: [String], routes: [V3.Route]) {
    self.init()
    self.name = name
    self.domains = domains
    self.routes = routes
  }
}

extension V3.RouteConfiguration {
  /// Creates a route configuration with the same routes for every host.
  init(_ name: String, routes: [V3.Route]) {
    self.init()
    self.name = name
    self.virtualHosts = [V3.VirtualHost(name, domains: ["*"], routes: routes)]
  }
}

extension V3.Route {
  init(answering status: Int) {
    self.init()
    self.match = .everything
    self.directResponse.status = status
  }

  init(_ match: V3.RouteMatch, to cluster: String) {
    self.init()
    self.match = match
    self.route.cluster = cluster
    self.route.timeout = .zero
  }
}

extension V3.Filter {
  init(http manager: V3.HttpConnectionManager) { self.init("envoy.filters.network.http_connection_manager", manager.packed) }

  init(forwardingTo destinations: [(cluster: String, weight: Int)], idleTimeout: Duration? = nil) {
    var proxy = V3.TcpProxy()
    proxy.statPrefix = "tcp"
    proxy.idleTimeout = idleTimeout
    proxy.weightedClusters.clusters = destinations.map { destination in
      V3.TcpClusterWeight {
        $0.name = destination.cluster
        $0.weight = max(1, destination.weight)
      }
    }
    self.init("envoy.filters.network.tcp_proxy", proxy.packed)
  }
}
