import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// Relays connections to other sites. Each function takes over the descriptor, and closes it if there is no path.
public protocol SiteCrossing: Sendable {
  /// Connects a socket to a workload port in another site, over this node's own site link or the first of `borders` that accepts.
  func carry(_ descriptor: Int32, to route: SiteRoute, via borders: [NodeName])
  /// Serves a connection from another node that uses this node as its border to other sites.
  func serveNode(_ descriptor: Int32)
}

/// The paths to another site. A connection is opened through `borders` and later checked against `number`, so both come from one
/// snapshot.
public struct SitePaths: Sendable {
  /// The path status that affects connections to one node of that site.
  struct Status: Equatable {
    let ways: UInt64
    let isNodeReachable: Bool
  }

  /// Changes whenever a path is added or removed.
  let number: UInt64
  /// This site's border nodes, in the order in which to try them.
  let borders: [NodeName]
  /// The remote site's nodes that its border nodes can reach.
  let nodes: Set<NodeName>

  public init(number: UInt64, borders: [NodeName], nodes: Set<NodeName>) {
    self.number = number
    self.borders = borders
    self.nodes = nodes
  }
}

/// The other sites and trust domains that a state knows.
public final class ForeignDomains: Sendable {
  let trust: [String: TrustBundle]
  /// By trust domain.
  private let siteNames: [String: DNSLabel]
  let paths: [DNSLabel: SitePaths]
  let crossing: any SiteCrossing

  public init(
    trust: [String: TrustBundle], siteNames: [String: DNSLabel], paths: [DNSLabel: SitePaths], crossing: any SiteCrossing
  ) {
    self.trust = trust
    self.siteNames = siteNames
    self.paths = paths
    self.crossing = crossing
  }

  /// The name of the identity's site, or its trust domain where that is no site; nil for this site.
  func site(of identity: SPIFFEID) -> String? {
    trust[identity.trustDomain] == nil ? nil : siteNames[identity.trustDomain]?.string ?? identity.trustDomain
  }

  /// The caller as `shop/cart@west`; nil for one of this site.
  func party(of caller: DownstreamConnectionInfo) -> RefusedCall.Party? {
    guard let identity = caller.peer?.identity, let workload = identity.workload, let site = site(of: identity) else {
      return nil
    }
    return RefusedCall.Party(namespace: workload.namespace, name: "\(workload.serviceAccount)@\(site)")
  }

  /// Whether the peer's domain is still trusted, and its node still a member there.
  func admit(_ session: TLSSession) -> Bool {
    guard case .member(let identity) = session.verification, let bundle = trust[identity.trustDomain] else { return false }
    return session.peerChain.first.flatMap { bundle.nodes?.admit($0) } ?? true
  }

  func pathStatus(of route: SiteRoute) -> SitePaths.Status? {
    paths[route.site].map { SitePaths.Status(ways: $0.number, isNodeReachable: $0.nodes.contains(route.node)) }
  }

  /// A socket whose other end is the mesh port of the route's node.
  func connect(to route: SiteRoute) throws(ProxyError.ConnectFailure) -> Socket {
    guard let pair = try? Socket.pair() else { throw .unreachable }
    crossing.carry(pair.1, to: route, via: paths[route.site]?.borders ?? [])
    return Socket(adopting: pair.0)
  }
}
