import Networking
import Primitives

/// The xDS resource types in push order, so that no resource is referenced before it exists.
enum ResourceType: String, CaseIterable, Sendable {
  case secret = "SDS"
  case cluster = "CDS"
  case endpoints = "EDS"
  case listener = "LDS"
  case routes = "RDS"

  init?(url: String) {
    guard let known = Self.allCases.first(where: { $0.url == url }) else { return nil }
    self = known
  }

  var url: String {
    switch self {
    case .secret: V3.Secret.url
    case .cluster: V3.Cluster.url
    case .endpoints: V3.ClusterLoadAssignment.url
    case .listener: V3.Listener.url
    case .routes: V3.RouteConfiguration.url
    }
  }

  /// Whether the type allows wildcard subscriptions, and a state-of-the-world response deletes what it omits.
  var isListedInFull: Bool { self == .cluster || self == .listener }
}

/// An encoded resource, shared by all clients that have it.
final class Resource: Sendable {
  let name: String
  /// A hash of the content, so that it means the same after a restart of the node.
  let version: String
  /// Nil for a resource that the client reported having from an earlier stream.
  let body: V3.AnyMessage?
  let onRejection: Rejection

  /// How a NACK is handled. A client that rejects a resource with policies must not keep using an older version.
  enum Rejection {
    case keepOlder, remove
    case replace(Resource)
  }

  private static let versionBytes = 12

  init<Schema: NamedSchema>(_ name: String, _ message: Message<Schema>, onRejection: Rejection = .keepOlder) {
    let body = message.packed
    self.name = name
    self.body = body
    self.onRejection = onRejection
    version = hexString(Array(SHA256.hash(body.value).prefix(Self.versionBytes)))
  }

  init(reported name: String, version: String) {
    self.name = name
    self.version = version
    body = nil
    onRejection = .keepOlder
  }
}

/// The resources that one workload may have, at one snapshot.
protocol ResourceSource: AnyObject {
  var revision: UInt64 { get }
  /// The resources of a wildcard subscription.
  func all(_ type: ResourceType) -> [Resource]
  func resource(_ type: ResourceType, named name: String) -> Resource?
  /// Configuration that the client cannot be given, and the consequence.
  var limitations: Set<String> { get }
}
