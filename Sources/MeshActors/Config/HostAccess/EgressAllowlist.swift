import Cluster
import Consensus
import HTTPClient
import Membership
import Networking
import Proxy
import SnapshotModel

/// Decides which addresses the node itself may call on behalf of a configuration object. Such calls go to ACME servers, name
/// servers, OpenID providers, and the servers of key sets and modules.
///
/// An object's author must not be able to reach internal services through the node. So loopback, link-local and metadata
/// service addresses are refused.
///
/// An object is *confined* if its namespace may not use local endpoints (`HostConfinement.allowsLocalEndpoints`), and it is either
/// a team's object or an issuer of certificates. For such an object the addresses of nodes are refused too, except for the web
/// ports of gateways.
///
/// The cluster file can exempt hosts. A ClusterIssuer, or an issuer whose namespace may use local endpoints, may also call its
/// own server at any address.
public struct EgressAllowlist: Sendable {
  /// The gateway ports that confined objects may call, since a provider or a team's own site may lie behind them.
  private static let webPorts: Set<UInt16> = [80, 443]

  private let confinement: @Sendable () -> HostConfinement
  private let nodes: @Sendable () async -> AddressRule.Nodes

  init(confinement: @escaping @Sendable () -> HostConfinement, nodes: @escaping @Sendable () async -> AddressRule.Nodes) {
    self.confinement = confinement
    self.nodes = nodes
  }

  /// - Parameter interfaces: the present addresses of this host.
  package init(
    cluster: ClusterRuntime, snapshots: SnapshotPublisher, served: Confinement,
    interfaces: @escaping @Sendable () -> Set<String>
  ) {
    self.init(
      confinement: {
        // Use the stricter of the served rules and the Raft log's: the served ones are newer after a start, and older later.
        var rules = served.feed.rules
        rules.teams.formUnion(cluster.view.control.rights.teamNames)
        return rules
      },
      nodes: {
        let own: [IPAddress] = interfaces().compactMap { IPAddress($0) }
        return Self.nodes(of: cluster, own: own, await snapshots.serving?.listeners ?? [])
      })
  }

  private static func nodes(of cluster: ClusterRuntime, own: [IPAddress], _ listeners: [ListenerStatus]) -> AddressRule.Nodes {
    let view: ClusterView = cluster.view
    var nodes = AddressRule.Nodes()
    nodes.addresses = Set(own + view.members.flatMap(\.hosts.all).compactMap { IPAddress($0) })
    for status in listeners {
      guard case .gateway = status.listener.kind, case .ip(let address, let port)? = status.address, webPorts.contains(port)
      else { continue }
      let places: [IPAddress] = address.isUnspecified ? own : [address]
      nodes.publicPorts.formUnion(places.map { SocketAddress.ip($0, port: port) })
    }
    // This node does not know the listeners of other nodes, so it allows both web ports of their gateways.
    let others: [String] = view.gateways.filter { $0.node != cluster.local.name }.flatMap(\.nodeAddresses)
    for address in others.compactMap({ IPAddress($0) }) {
      nodes.publicPorts.formUnion(webPorts.map { SocketAddress.ip(address, port: $0) })
    }
    return nodes
  }

  func isTeam(_ namespace: String?) -> Bool { namespace.map { confinement().teams.contains($0) } ?? false }

  /// The address rule for calls to login providers, JWKS and module servers. Only those of teams are confined, since
  /// blocking a provider on a node's address would lock all users out.
  ///
  /// - Parameters:
  ///   - namespace: the object's namespace; nil if it is no team's.
  ///   - hosts: the hosts that the cluster file allows at any address.
  package func rule(in namespace: String?, allowing hosts: Set<String>) async -> AddressRule {
    await rule(isConfined: isTeam(namespace) && !allowsLocalEndpoints(in: namespace), allowing: hosts)
  }

  /// Returns the rule for an issuer of certificates, which is the same as for a ServiceEntry.
  ///
  /// - Parameter namespace: nil for a ClusterIssuer.
  package func rule(ofIssuerIn namespace: String?, calling host: String) async -> AddressRule {
    let isConfined: Bool = !allowsLocalEndpoints(in: namespace)
    return await rule(isConfined: isConfined, allowing: isConfined ? [] : [host])
  }

  private func allowsLocalEndpoints(in namespace: String?) -> Bool {
    namespace.map { confinement().allowsLocalEndpoints(in: $0) } ?? true
  }

  private func rule(isConfined: Bool, allowing hosts: Set<String>) async -> AddressRule {
    guard isConfined else { return .outward(exceptions: hosts) }
    return .outward(exceptions: hosts, avoiding: await nodes())
  }
}
