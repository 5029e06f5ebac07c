public struct ListenerConfigInfo: Codable, Sendable, Hashable {
  public var address: String
  public var port: UInt16
  public var kind: String
  public var detail: String

  public init(address: String, port: UInt16, kind: String, detail: String) {
    self.address = address
    self.port = port
    self.kind = kind
    self.detail = detail
  }
}

public struct RouteConfigInfo: Codable, Sendable, Hashable {
  public var table: String
  public var port: UInt16
  public var virtualHost: String
  public var domains: [String]
  public var match: String
  public var destination: String
  public var origin: String

  public init(
    table: String, port: UInt16, virtualHost: String, domains: [String], match: String, destination: String, origin: String
  ) {
    self.table = table
    self.port = port
    self.virtualHost = virtualHost
    self.domains = domains
    self.match = match
    self.destination = destination
    self.origin = origin
  }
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

  public init(
    host: String, port: UInt16, subset: String, direction: String, discovery: String, loadBalancer: String, tls: String,
    endpoints: Int, destinationRule: String, inUse: Bool
  ) {
    self.host = host
    self.port = port
    self.subset = subset
    self.direction = direction
    self.discovery = discovery
    self.loadBalancer = loadBalancer
    self.tls = tls
    self.endpoints = endpoints
    self.destinationRule = destinationRule
    self.inUse = inUse
  }
}

public struct EndpointConfigInfo: Codable, Sendable, Hashable {
  public var endpoint: String
  public var via: String
  public var status: String
  public var workload: String
  public var cluster: String
  public var weight: UInt32
  public var locality: String

  public init(
    endpoint: String, via: String, status: String, workload: String, cluster: String, weight: UInt32, locality: String
  ) {
    self.endpoint = endpoint
    self.via = via
    self.status = status
    self.workload = workload
    self.cluster = cluster
    self.weight = weight
    self.locality = locality
  }
}
