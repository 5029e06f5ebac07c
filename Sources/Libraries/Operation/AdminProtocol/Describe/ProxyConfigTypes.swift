public struct ListenerConfigInfo: Codable, Sendable, Hashable {
  public var address: String
  public var port: UInt16
  public var kind: String
  public var detail: String
}

public struct RouteConfigInfo: Codable, Sendable, Hashable {
  public var table: String
  public var port: UInt16
  public var virtualHost: String
  public var domains: [String]
  public var match: String
  public var destination: String
  public var origin: String
}

public struct ClusterConfigInfo: Codable, Sendable, Hashable {
  public var host: String
  public var port: UInt16
  public var subset: String
  public var direction: String
  public var discovery: String
  public var loadBalancer: String
  public var tls: String
  public var endpoints: Int
  public var destinationRule: String
  /// Whether a request has used it since the node started. Until then it is not compiled, and only its inputs are kept.
  public var inUse: Bool
}

public struct EndpointConfigInfo: Codable, Sendable, Hashable {
  public var endpoint: String
  public var via: String
  public var status: String
  public var workload: String
  public var cluster: String
  public var weight: UInt32
  public var locality: String
}
