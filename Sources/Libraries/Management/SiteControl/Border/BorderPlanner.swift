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
  private var news = SiteAdvertisement()
  private var newsTrust: TrustBundle?
  private var members: [Member] = []
  private var nodes: [NodeName: SocketAddress] = [:]

  init(_ local: ClusterLocal) { self.local = local }

  mutating func plan(
    as border: BorderSettings?, _ siteSnapshot: SiteSnapshot, _ view: ClusterView, _ holdings: CertificateManager.Holdings,
    _ seal: SecretSeal
  ) throws -> BorderPlan {
    var plan = BorderPlan(
      site: SiteName.of(local.cluster, in: view.control), trustDomain: siteSnapshot.trustDomain, node: local.name,
      identity: try TLSIdentity(chain: holdings.node.chain, key: holdings.node.key), trust: holdings.trust)
    locate(view)
    plan.nodes = nodes
    plan.deadNodes = Set(members.lazy.filter { $0.state == .dead }.map(\.name).filter(view.isTrusted))
    guard let border else { return plan }
    let port: UInt16? = border.port ?? border.address?.port
    plan.listenAddresses = local.listenHosts.all.compactMap { host in port.flatMap { SocketAddress(endpoint: host, port: $0) } }
    updateNews(siteSnapshot, holdings.trust)
    plan.isBorder = true
    plan.news = news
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

  private mutating func updateNews(_ siteSnapshot: SiteSnapshot, _ trust: TrustBundle) {
    if trust != newsTrust {
      news.trust = SiteTrust(trust)
      newsTrust = trust
    }
    news.addresses = siteSnapshot.addresses
    guard let host = siteSnapshot.ledger.records.values.first(where: { $0.relation == .host }) else {
      return problems = news.export(siteSnapshot.exports, within: .site)
    }
    problems = news.export(siteSnapshot.exports.filter { host.guestExports.contains($0.id) }, within: .guest)
    problems += siteSnapshot.exports.filter { !host.guestExports.contains($0.id) }.map {
      "\($0.id) is not exported: the invitation by \(host.name) had no --may-export \($0.id)"
    }
  }

  private mutating func locate(_ view: ClusterView) {
    guard view.members != members else { return }
    members = view.members
    nodes = [:]
    let unseen: [(NodeName, NodeHosts)] = view.dialled.filter { view.member($0.name) == nil }.map { ($0.name, $0.hosts) }
    for (name, hosts) in unseen.reversed() + members.filter({ $0.state != .dead }).map({ ($0.name, $0.hosts) }) {
      let host: String = name == local.name ? local.listenHost : hosts.reached(from: local.hosts) ?? hosts.first
      nodes[name] = SocketAddress(endpoint: host, port: local.meshPort)
    }
  }
}
