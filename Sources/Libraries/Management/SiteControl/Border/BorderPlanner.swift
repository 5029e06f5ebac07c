import Border
import Cluster
import Consensus
import Membership
import MeshActors
import Networking
import Primitives
import Sites
import SnapshotModel

/// Builds the configuration for this node's border thread, which handles calls to and from other sites.
struct BorderPlanner {
  let local: ClusterLocal
  /// Why something is not exported, or a site cannot be dialled.
  private(set) var problems: [String] = []
  private var advertisement = SiteAdvertisement()
  private var advertisedTrust: TrustBundle?
  private var members: [Member] = []
  private var nodes: [NodeName: SocketAddress] = [:]

  init(_ local: ClusterLocal) { self.local = local }

  /// - Parameter border: nil for a node that is no border. Its plan has only what it needs to call the borders of its site.
  mutating func plan(
    as border: BorderSettings?, _ siteSnapshot: SiteSnapshot, _ view: ClusterView, _ holdings: CertificateManager.Holdings,
    _ seal: SecretSeal
  ) throws -> BorderPlan {
    var plan = BorderPlan(
      site: SiteName.of(local.cluster, in: view.control), trustDomain: siteSnapshot.trustDomain, node: local.name,
      identity: try TLSIdentity(chain: holdings.node.chain, key: holdings.node.key), trust: holdings.trust)
    updateNodeAddresses(view)
    plan.nodes = nodes
    plan.deadNodes = Set(members.lazy.filter { $0.state == .dead }.map(\.name).filter(view.isTrusted))
    guard let border else { return plan }
    let port: UInt16? = border.port ?? border.address?.port
    plan.listenAddresses = local.listenHosts.all.compactMap { host in port.flatMap { SocketAddress(endpoint: host, port: $0) } }
    updateAdvertisement(siteSnapshot, holdings.trust)
    plan.isBorder = true
    plan.news = advertisement
    plan.isDraining = view.control.desiredState(of: local.name) != .active
    // A site's trust domain is reserved even before the site has sent its CAs.
    plan.takenDomains = siteSnapshot.takenDomains.union(siteSnapshot.ledger.records.values.compactMap(\.trustDomain))
    for (name, record) in siteSnapshot.ledger.records.sorted(by: { $0.key < $1.key }) {
      let peer = BorderPlan.Peer(
        record, key: seal.open(record.sealedKey), secret: seal.open(record.sealedSecret))
      plan.peers[name] = peer
      if peer.key == nil, peer.secret == nil, seal.isShared {
        problems.append("the key for site \(name) is another cluster's; remove the site on both sides, and join again")
      }
    }
    return plan
  }

  private mutating func updateAdvertisement(_ siteSnapshot: SiteSnapshot, _ trust: TrustBundle) {
    if trust != advertisedTrust {
      advertisement.trust = SiteTrust(trust)
      advertisedTrust = trust
    }
    advertisement.addresses = siteSnapshot.addresses
    guard let host = siteSnapshot.ledger.records.values.first(where: { $0.relation == .host }) else {
      problems = advertisement.export(siteSnapshot.exports, within: .site)
      return
    }
    // This site is a guest, and may export only the services that its host's invitation names.
    problems = advertisement.export(siteSnapshot.exports.filter { host.guestExports.contains($0.id) }, within: .guest)
    problems += siteSnapshot.exports.filter { !host.guestExports.contains($0.id) }.map {
      "\($0.id) is not exported: the invitation by \(host.name) had no --may-export \($0.id)"
    }
  }

  private mutating func updateNodeAddresses(_ view: ClusterView) {
    guard view.members != members else { return }
    members = view.members
    nodes = [:]
    // Nodes that are dialled but not yet members count too. If one of them is listed twice, its first entry wins.
    let unseen: [(NodeName, NodeHosts)] = view.dialled.filter { view.member($0.name) == nil }.map { ($0.name, $0.hosts) }
    var hostsByNode: [NodeName: NodeHosts] = Dictionary(unseen) { first, _ in first }
    for member in members where member.state != .dead { hostsByNode[member.name] = member.hosts }
    for (name, hosts) in hostsByNode {
      let host: String = name == local.name ? local.listenHost : hosts.reached(from: local.hosts) ?? hosts.first
      nodes[name] = SocketAddress(endpoint: host, port: local.meshPort)
    }
  }
}
