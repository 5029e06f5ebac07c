import Primitives

/// The properties of another site that affect routing to it.
public struct RemoteSite: Sendable, Hashable {
  /// Istio's label for the cluster of an endpoint.
  public static let label: String = "topology.istio.io/cluster"

  /// The remote site's relationship to the local site.
  public enum Relation: UInt8, Sendable, Hashable {
    case peer, guest
    /// The remote site is the host, and the local site is its guest.
    case host
  }

  public var name: DNSLabel
  public var trustDomain: String
  public var relation: Relation
  /// Failover prefers the sites with the smallest distance.
  public var distance: Int
  public var isReachable: Bool

  public init(name: DNSLabel, trustDomain: String, relation: Relation, distance: Int, isReachable: Bool) {
    self.name = name
    self.trustDomain = trustDomain
    self.relation = relation
    self.distance = distance
    self.isReachable = isReachable
  }

  public static func domain(ofGuest name: DNSLabel, at host: String) -> String { "\(name).guest.\(host)" }

  public static func isGuest(domain: String) -> Bool { domain.drop { $0 != "." }.hasPrefix(".guest.") }
}

public struct ImportedService: Sendable, Hashable {
  public var site: RemoteSite
  public var service: ExportedService

  public init(_ service: ExportedService, from site: RemoteSite) {
    self.service = service
    self.site = site
  }
}

/// The route to a workload's port in another site. It is a class, so it costs other endpoints only one pointer.
public final class SiteRoute: Sendable, Hashable {
  /// A placeholder for where an address is required. Nothing connects to it (RFC 7600).
  public static let dummyAddress: String = "192.0.0.8"

  public let site: DNSLabel
  public let node: NodeName
  /// The SNI name that selects the workload and port on the remote node.
  public let serverName: String

  public init(site: DNSLabel, node: NodeName, serverName: String) {
    self.site = site
    self.node = node
    self.serverName = serverName
  }

  public static func == (a: SiteRoute, b: SiteRoute) -> Bool {
    a.site == b.site && a.node == b.node && a.serverName == b.serverName
  }

  public func hash(into hasher: inout Hasher) {
    hasher.combine(node)
    hasher.combine(serverName)
  }
}
