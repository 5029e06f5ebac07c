/// One setting of a patch that is merged into clusters. It replaces that of a DestinationRule.
public enum ClusterSetting: Sendable, Hashable {
  case connectTimeout(Duration)
  case idleTimeout(Duration)
  case connectionDuration(Duration)
  case requestsPerConnection(Int)
  case keepAlive(TCPKeepAlive)
  case http2(ConnectionPoolPolicy.HTTP2Use)
  case concurrentStreams(Int)
  case http2KeepAlive(HTTP2KeepAlive)
  case algorithm(LoadBalancerPolicy.Algorithm)
  case proxyProtocol(ProxyProtocolVersion)
  case maxConnections(Int)
  case maxPendingRequests(Int)
  case maxRequests(Int)
  case maxRetries(Int)
  case retryBudget(ConnectionPoolPolicy.RetryBudget)

  /// Whether the setting applies to inbound clusters, whose protocol is always the one that the port declares.
  public var bearsOnApplications: Bool {
    switch self {
    case .http2, .algorithm, .proxyProtocol: false
    default: true
    }
  }
}

public struct ClusterPatch: PatchSettings {
  public let settings: [ClusterSetting]
  /// The case of header names, which this proxy configures on the listener.
  public let spelling: ListenerSetting?

  public init(_ settings: [ClusterSetting], spelling: ListenerSetting?) {
    self.settings = settings
    self.spelling = spelling
  }
}

extension Cluster {
  /// Zero switches a limit off.
  public mutating func apply(_ setting: ClusterSetting) {
    switch setting {
    case .connectTimeout(let limit): connectionPool.connectTimeout = limit
    case .idleTimeout(let limit): connectionPool.idleTimeout = limit
    case .connectionDuration(let limit): connectionPool.maxConnectionDuration = limit == .zero ? nil : limit
    case .requestsPerConnection(let count): connectionPool.maxRequestsPerConnection = count == 0 ? nil : count
    case .keepAlive(let probes): connectionPool.keepAlive = probes
    case .http2(let use): connectionPool.http2 = use
    case .concurrentStreams(let count): connectionPool.maxConcurrentStreams = count
    case .http2KeepAlive(let pings): connectionPool.http2KeepAlive = pings
    case .algorithm(let algorithm): if discovery != .originalDestination { loadBalancer.algorithm = algorithm }
    case .proxyProtocol(let version): proxyProtocol = version
    case .maxConnections(let count): connectionPool.maxConnections = count
    case .maxPendingRequests(let count): connectionPool.maxPendingRequests = count
    case .maxRequests(let count): connectionPool.maxRequests = count
    case .maxRetries(let count): connectionPool.maxRetries = count
    case .retryBudget(let budget): connectionPool.retryBudget = budget
    }
  }
}
