import MeshObjects
import SnapshotModel

/// A gateway workload of some node.
public struct GatewayInfo: Codable, Sendable, Hashable {
  public var name: String
  public var namespace: String
  public var node: String
  public var serviceAccount: String
  public var labels: [String: String]
  public var addresses: [String]
  /// The ports of the gateway's service, as `PORT` or `PORT:TARGET`.
  public var ports: [String]
  public var health: String

  public init(
    name: String, namespace: String, node: String, serviceAccount: String, labels: [String: String], addresses: [String],
    ports: [String], health: String
  ) {
    self.name = name
    self.namespace = namespace
    self.node = node
    self.serviceAccount = serviceAccount
    self.labels = labels
    self.addresses = addresses
    self.ports = ports
    self.health = health
  }
}

public struct GatewayReply: Codable, Sendable, Hashable {
  public var message: String
  /// The ports that the gateway has open, with their addresses.
  public var open: [String]
  /// The reasons why the gateway's other ports are not open.
  public var problems: [String]

  public init(message: String, open: [String], problems: [String]) {
    self.message = message
    self.open = open
    self.problems = problems
  }
}

public struct RemoveGatewayRequest: Codable, Sendable {
  /// `namespace/name` of the gateway.
  public let name: String
  /// The name of its Gateway. If the node has no such gateway, the dedications of those that are down end instead.
  public let gateway: String?

  public init(name: String, gateway: String?) {
    self.name = name
    self.gateway = gateway
  }
}

public struct GatewayPreviewRequest: Codable, Sendable {
  public let sources: [ConfigSource]
  public let deleted: [ObjectKey]
  public let hosts: [String]
  public let namespace: String

  public init(writing sources: [ConfigSource], deleting deleted: [ObjectKey], hosts: [String], in namespace: String) {
    self.namespace = namespace
    self.sources = sources
    self.deleted = deleted
    self.hosts = hosts
  }
}

public struct GatewayPreviewAnswer: Codable, Sendable {
  public let comparison: GatewayComparison
  /// The namespaces of teams, except the namespace of the requested hosts.
  public let teams: [String]
  /// Always empty. The command line of 0.6.0 requires the field.
  private let olderNodes: [String]?

  public init(comparison: GatewayComparison, teams: [String]) {
    self.comparison = comparison
    self.teams = teams
    olderNodes = []
  }
}

public struct GatewayProbeRequest: Codable, Sendable {
  /// `namespace/name` of a Gateway.
  public let gateway: String
  /// The `https` URL to request; nil only looks at the Gateway's ports.
  public let url: String?
  /// The only node whose gateways are tried; nil for all.
  public let node: String?

  public init(gateway: String, url: String?, node: String? = nil) {
    self.gateway = gateway
    self.url = url
    self.node = node
  }
}

/// The result of sending the probe request through one node's gateways.
public struct GatewayProbeResult: Codable, Sendable {
  public enum Step: String, Codable, Sendable {
    /// Another program holds a port.
    case heldPort
    case listener, address, gateway, backend
  }

  public let node: String
  /// Whether the node has a listener for the URL.
  public var serves: Bool = false
  /// Nil where the request has passed.
  public var failedStep: Step?
  public var reason: String?
  /// The application's status code, if it is 4xx.
  public var status: Int?
  /// The gateway's name for `mesh-node policy allow`; set if the backend denied it because no rule allows it.
  public var unallowedCaller: String?
  /// Always true. Without it, a node of 0.6.0 refuses to expose a host name at the port of an Istio Gateway.
  private let sharesPorts: Bool?

  public init(
    node: String, serves: Bool = false, failedStep: Step? = nil, reason: String? = nil, status: Int? = nil,
    unallowedCaller: String? = nil
  ) {
    self.node = node
    self.serves = serves
    self.failedStep = failedStep
    self.reason = reason
    self.status = status
    self.unallowedCaller = unallowedCaller
    sharesPorts = true
  }
}

public struct GatewayProbeAnswer: Codable, Sendable {
  public var results: [GatewayProbeResult] = []
  public var missing: [MissingNode] = []

  public init(results: [GatewayProbeResult] = [], missing: [MissingNode] = []) {
    self.results = results
    self.missing = missing
  }
}
