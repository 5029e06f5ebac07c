import Primitives

/// Another site, as far as calls to it depend on it.
public struct RemoteSite: Sendable, Hashable {
  /// Istio's label for the cluster of an endpoint.
  public static let label: String = "topology.istio.io/cluster"

  /// What the other site is to this one.
  public enum Relation: UInt8, Sendable, Hashable {
    case peer, guest
    /// This site is its guest.
    case host
  }

  public var name: DNSLabel
  public var trustDomain: String
  public var relation: Relation
  /// Failover goes to the sites with the least.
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

/// The way to a port of a workload of another site. A class, so that all other endpoints pay one word for it.
public final class SiteRoute: Sendable, Hashable {
  /// Stands where an address is needed. Nothing connects to it (RFC 7600).
  public static let dummyAddress: String = "192.0.0.8"

  public let site: DNSLabel
  public let node: NodeName
  /// Selects the workload and its port at that node.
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
