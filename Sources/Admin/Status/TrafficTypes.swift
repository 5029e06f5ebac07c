/// `mesh-node top` and `mesh-node edges`: the traffic of the last seconds in the whole mesh.
public struct TrafficInfo: Codable, Sendable, Hashable {
  /// Causes come first.
  public var problems: [ProblemInfo]
  public var services: [ServiceTraffic]
  public var edges: [EdgeTraffic]
  /// Live nodes whose numbers are missing, each with the reason.
  public var missing: [String: String]
}

public struct ProblemInfo: Codable, Sendable, Hashable {
  /// warning: at risk; error: requests fail.
  public var level: String
  /// Since when, as RFC 3339 has it.
  public var since: String
  public var message: String
  /// `namespace/name`
  public var service: String?
}

public struct ServiceTraffic: Codable, Sendable, Hashable {
  public var namespace: String
  public var name: String
  /// service, gateway or outside.
  public var kind: String
  /// ok, warning or error.
  public var state: String
  public var requestsPerSecond: Double
  public var failedPercent: Double
  /// nil without requests.
  public var p50Milliseconds: Double?
  public var p99Milliseconds: Double?
  public var endpointsUp: Int
  public var endpoints: Int
}

/// The traffic from one service to another, as the callers' nodes see it.
public struct EdgeTraffic: Codable, Sendable, Hashable {
  public var sourceNamespace: String
  public var source: String
  public var destinationNamespace: String
  public var destination: String
  /// ok, warning or error.
  public var state: String
  public var requestsPerSecond: Double
  public var failedPercent: Double
  /// nil without requests.
  public var p50Milliseconds: Double?
  public var p99Milliseconds: Double?
  /// False where some of it travels in the clear.
  public var mutualTLS: Bool
}
