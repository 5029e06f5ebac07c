/// `mesh-node top` and `mesh-node edges`: the traffic of the last seconds in the whole mesh.
public struct TrafficInfo: Codable, Sendable, Hashable {
  /// One for each cause, errors first.
  public var problems: [ProblemInfo]
  public var services: [ServiceTraffic]
  public var edges: [EdgeTraffic]
  /// Live nodes whose numbers are missing, each with the reason.
  public var missing: [String: String]
  /// nil from nodes that do not count them.
  public var refusals: [RefusalInfo]?
}

/// Calls of one caller to one service that the mesh itself has refused in the last 15 minutes.
public struct RefusalInfo: Codable, Sendable, Hashable {
  /// `namespace/name`, an address outside the mesh, `unknown` for the clients of a gateway, or `other` beyond the limit.
  public var source: String
  /// `namespace/name`, or a host that the mesh does not know.
  public var destination: String
  /// As the label of `mesh_refusals_total`.
  public var reason: String
  public var detail: String
  public var count: UInt64
  public var lastMinute: UInt64
  /// RFC 3339; up to 10 s late.
  public var last: String
}

public struct ProblemInfo: Codable, Sendable, Hashable {
  /// warning: at risk; error: requests fail.
  public var level: String
  /// Since when, as RFC 3339 has it.
  public var since: String
  public var message: String
  /// `namespace/name`
  public var service: String?
  /// As the label of `mesh_problems`; nil from nodes that have none.
  public var code: String?
  /// Nil where the message says what to do.
  public var remedy: String?
  /// The problems that follow from this one; nil without any.
  public var consequences: [ProblemInfo]?
  /// The nodes that have it, or at which calls fail; nil without any.
  public var nodes: [String]?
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
  /// Of the last minute. This and the attempts are nil from nodes that do not count them.
  public var clientErrorPercent: Double?
  /// Requests and their retries.
  public var attemptsPerSecond: Double?
  /// Where the name is an address of a member's host, that member.
  public var node: String?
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
  /// False where some of it travels without the mesh's mutual TLS.
  public var mutualTLS: Bool
  /// Of the last minute. This and the attempts are nil from nodes that do not count them.
  public var clientErrorPercent: Double?
  /// Requests and their retries.
  public var attemptsPerSecond: Double?
  /// Where an end is an address of a member's host, that member.
  public var sourceNode: String?
  public var destinationNode: String?
}
