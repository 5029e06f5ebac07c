/// `mesh-node top` and `mesh-node top edges`: the traffic of the last seconds in the whole mesh.
public struct TrafficInfo: Codable, Sendable, Hashable {
  /// One for each cause, errors first.
  public var problems: [ProblemInfo]
  public var services: [ServiceTraffic]
  public var edges: [EdgeTraffic]
  /// Live nodes whose numbers are missing, each with the reason.
  public var missing: [String: String]
  /// The calls that the mesh refused.
  public var refusals: [RefusalInfo]
  /// The first warning of `analyze` about each object; nil where that would take too long.
  public var findings: [FindingInfo]?

  public init(
    problems: [ProblemInfo], services: [ServiceTraffic], edges: [EdgeTraffic], missing: [String: String],
    refusals: [RefusalInfo], findings: [FindingInfo]? = nil
  ) {
    self.problems = problems
    self.services = services
    self.edges = edges
    self.missing = missing
    self.refusals = refusals
    self.findings = findings
  }
}

/// Calls of one caller to one service that the mesh itself has refused in the last 15 minutes.
public struct RefusalInfo: Codable, Sendable, Hashable {
  /// `namespace/name`, an address outside the mesh, `unknown` for the clients of a gateway, or `other` beyond the limit.
  public var source: String
  /// `namespace/name`, or a host that the mesh does not know.
  public var destination: String
  /// The same value as the `reason` label of `mesh_refusals_total`.
  public var reason: String
  public var detail: String
  public var count: UInt64
  public var lastMinute: UInt64
  /// The time of the last refusal in RFC 3339 format, which may be up to 10 s late.
  public var last: String

  public init(
    source: String, destination: String, reason: String, detail: String, count: UInt64, lastMinute: UInt64, last: String
  ) {
    self.source = source
    self.destination = destination
    self.reason = reason
    self.detail = detail
    self.count = count
    self.lastMinute = lastMinute
    self.last = last
  }
}

public struct ProblemInfo: Codable, Sendable, Hashable {
  /// `warning` if requests are at risk, or `error` if they fail.
  public var level: String
  /// When the problem began, in RFC 3339 format.
  public var since: String
  public var message: String
  /// `namespace/name`
  public var service: String?
  /// The problem code, as in the `mesh_problems` metric.
  public var code: String
  /// Nil where the message says what to do.
  public var remedy: String?
  /// The problems that follow from this one; nil without any.
  public var consequences: [ProblemInfo]?
  /// The nodes that have the problem or at which calls fail; nil if there are none.
  public var nodes: [String]?
  /// The TCP dependencies that may be its cause, unseen by the mesh, as `namespace/name`; nil without any.
  public var unjudged: [String]?

  public init(
    level: String, since: String, message: String, service: String? = nil, code: String, remedy: String? = nil,
    consequences: [ProblemInfo]? = nil, nodes: [String]? = nil, unjudged: [String]? = nil
  ) {
    self.level = level
    self.since = since
    self.message = message
    self.service = service
    self.code = code
    self.remedy = remedy
    self.consequences = consequences
    self.nodes = nodes
    self.unjudged = unjudged
  }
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
  /// Over the last minute.
  public var clientErrorPercent: Double
  /// Requests and their retries.
  public var attemptsPerSecond: Double
  /// The cluster member whose host address this name is, if any.
  public var node: String?

  public init(
    namespace: String, name: String, kind: String, state: String, requestsPerSecond: Double, failedPercent: Double,
    p50Milliseconds: Double? = nil, p99Milliseconds: Double? = nil, endpointsUp: Int, endpoints: Int,
    clientErrorPercent: Double, attemptsPerSecond: Double, node: String? = nil
  ) {
    self.namespace = namespace
    self.name = name
    self.kind = kind
    self.state = state
    self.requestsPerSecond = requestsPerSecond
    self.failedPercent = failedPercent
    self.p50Milliseconds = p50Milliseconds
    self.p99Milliseconds = p99Milliseconds
    self.endpointsUp = endpointsUp
    self.endpoints = endpoints
    self.clientErrorPercent = clientErrorPercent
    self.attemptsPerSecond = attemptsPerSecond
    self.node = node
  }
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
  /// Over the last minute.
  public var clientErrorPercent: Double
  /// Requests and their retries.
  public var attemptsPerSecond: Double
  /// Set if that end of the edge is the host address of a cluster member, and names the member.
  public var sourceNode: String?
  public var destinationNode: String?

  public init(
    sourceNamespace: String, source: String, destinationNamespace: String, destination: String, state: String,
    requestsPerSecond: Double, failedPercent: Double, p50Milliseconds: Double? = nil, p99Milliseconds: Double? = nil,
    mutualTLS: Bool, clientErrorPercent: Double, attemptsPerSecond: Double, sourceNode: String? = nil,
    destinationNode: String? = nil
  ) {
    self.sourceNamespace = sourceNamespace
    self.source = source
    self.destinationNamespace = destinationNamespace
    self.destination = destination
    self.state = state
    self.requestsPerSecond = requestsPerSecond
    self.failedPercent = failedPercent
    self.p50Milliseconds = p50Milliseconds
    self.p99Milliseconds = p99Milliseconds
    self.mutualTLS = mutualTLS
    self.clientErrorPercent = clientErrorPercent
    self.attemptsPerSecond = attemptsPerSecond
    self.sourceNode = sourceNode
    self.destinationNode = destinationNode
  }
}
