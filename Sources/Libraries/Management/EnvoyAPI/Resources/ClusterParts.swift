import Primitives
import SnapshotModel

// The parts of clusters that Envoy and gRPC have in common.

extension MeshSnapshot {
  /// Whether the caller's node has to ask policies before a call goes to an endpoint outside the mesh.
  func guardsEgress(of cluster: Cluster) -> Bool {
    guard let service = cluster.service, let policies = leaving[service] ?? leaving[AccessPolicies.otherServices] else {
      return false
    }
    return !policies.isEmpty
  }

  /// The identities that the cluster's servers may present. Never empty, since an empty list would accept any.
  func serverIdentities(of cluster: Cluster) -> [String] {
    let identities = Set(cluster.endpoints.compactMap { $0.mesh?.identity })
    let names = identities.flatMap { identity in
      settings.workloadTLS.aliases.union([identity.trustDomain]).map {
        "spiffe://\($0)/\(identity.path.joined(separator: "/"))"
      }
    }
    return names.isEmpty ? ["spiffe://invalid/none"] : names.sorted()
  }
}

extension [Endpoint] {
  /// The healthy endpoints, or else those on unreachable nodes, with priorities renumbered from 0 without gaps.
  var usable: [Endpoint] {
    let health: EndpointHealth = contains { $0.health == .healthy } ? .healthy : .unreachable
    var chosen = filter { $0.health == health }
    let levels = Set(chosen.map(\.priority)).sorted()
    for index in chosen.indices { chosen[index].priority = levels.firstIndex(of: chosen[index].priority) ?? 0 }
    return chosen
  }
}

extension UpstreamTLS {
  var isOrigination: Bool {
    switch self {
    case .simple, .mutual: true
    case .automatic, .disabled, .istioMutual: false
    }
  }
}

enum UpstreamProtocol { case http1, http2, likeClient }

extension V3.Cluster {
  /// Creates a cluster whose endpoints come from EDS.
  init(discovered name: String) {
    self.init()
    self.name = name
    self.type = .eds
    self.edsClusterConfig.edsConfig = .aggregated
  }

  /// Creates a cluster with one fixed address.
  init(_ name: String, at address: V3.Address, speaking spoken: UpstreamProtocol, within pool: ConnectionPoolPolicy = .init()) {
    self.init()
    self.name = name
    self.loadAssignment = V3.ClusterLoadAssignment(name, at: address)
    apply(pool, speaking: spoken)
  }

  /// Envoy's own limits of 1,024 are lifted, as Istio does.
  mutating func apply(_ pool: ConnectionPoolPolicy, speaking spoken: UpstreamProtocol?) {
    let unlimited = Int(UInt32.max)
    var thresholds = V3.Thresholds()
    thresholds.maxConnections = pool.maxConnections ?? unlimited
    thresholds.maxPendingRequests = pool.maxPendingRequests ?? unlimited
    thresholds.maxRequests = pool.maxRequests ?? unlimited
    thresholds.maxRetries = pool.maxRetries ?? unlimited
    if let budget = pool.retryBudget {
      thresholds.retryBudget.budgetPercent.value = budget.percent
      thresholds.retryBudget.minRetryConcurrency = budget.minConcurrency
    }
    self.circuitBreakers.thresholds = [thresholds]
    self.connectTimeout = pool.connectTimeout
    guard let spoken else { return }
    self.typedExtensionProtocolOptions = [V3.Schemas.HttpProtocolOptions.typeName: Self.options(spoken, pool).packed]
  }

  private static func options(_ spoken: UpstreamProtocol, _ pool: ConnectionPoolPolicy) -> V3.HttpProtocolOptions {
    var http2 = V3.Http2ProtocolOptions()
    http2.allowConnect = true
    http2.maxConcurrentStreams = pool.maxConcurrentStreams
    if let keepAlive = pool.http2KeepAlive {
      http2.connectionKeepalive.interval = keepAlive.interval
      http2.connectionKeepalive.timeout = keepAlive.timeout
    }
    var options = V3.HttpProtocolOptions()
    options.commonHttpProtocolOptions.idleTimeout = pool.idleTimeout
    options.commonHttpProtocolOptions.maxRequestsPerConnection = pool.maxRequestsPerConnection
    switch spoken {
    case .http1: options.explicitHttpConfig.httpProtocolOptions = .init()
    case .http2: options.explicitHttpConfig.http2ProtocolOptions = http2
    case .likeClient: options.useDownstreamProtocolConfig.http2ProtocolOptions = http2
    }
    return options
  }
}

extension V3.ClusterLoadAssignment {
  init(_ name: String, at address: V3.Address) {
    self.init()
    self.clusterName = name
    self.endpoints = [V3.LocalityLbEndpoints { $0.lbEndpoints = [V3.LbEndpoint { $0.endpoint.address = address }] }]
  }
}

extension V3.OutlierDetection {
  init(_ policy: OutlierPolicy) {
    func enforcement(_ threshold: Int?) -> Int { threshold == nil ? 0 : 100 }
    self.init()
    self.interval = policy.interval
    self.baseEjectionTime = policy.baseEjectionTime
    self.maxEjectionPercent = policy.maxEjectionPercent
    self.enforcingSuccessRate = 0
    self.consecutive5xx = policy.consecutive5xx
    self.enforcingConsecutive5xx = enforcement(policy.consecutive5xx)
    self.consecutiveGatewayFailure = policy.consecutiveGatewayErrors
    self.enforcingConsecutiveGatewayFailure = enforcement(policy.consecutiveGatewayErrors)
    self.splitExternalLocalOriginErrors = policy.consecutiveLocalOriginFailures != nil
    self.consecutiveLocalOriginFailure = policy.consecutiveLocalOriginFailures
    self.failurePercentageThreshold = policy.failurePercentage
    self.enforcingFailurePercentage = enforcement(policy.failurePercentage)
  }
}
