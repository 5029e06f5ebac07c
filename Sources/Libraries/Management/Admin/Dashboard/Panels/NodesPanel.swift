import AdminProtocol
import Cluster
import Consensus
import Inspection
import Membership
import MeshActors
import Primitives

struct HostsView: Encodable {
  struct Member: Encodable {
    var name: String
    var address: String
    var locality: String
    var state: String
    /// In milliseconds since 1970.
    var since: UInt64
    /// `leader`, `voter` or `follows`.
    var consensus: String
    var workloads: Int
    var revision: UInt64
    var roles: [String]
    /// The namespaces and service accounts granted to a worker node.
    var allow: [String]?
  }
  /// The calls of the last minute from one node to another.
  struct Link: Encodable {
    var from: String
    var to: String
    /// Above 0 where the network between the two is at fault, and not an application.
    var level: Int
    var attempts: UInt64
    var failures: UInt64
    /// Whether the calling node reports that it currently cannot reach the other.
    var isUnreached: Bool
  }
  struct Events: Encodable {
    /// The start of the period for which events are known.
    var from: UInt64
    /// Oldest first.
    var list: [ClusterEvent]
  }
  struct Certificate: Encodable {
    var id: String
    var kind: String
    var node: String
    /// In milliseconds since 1970.
    var from: Int64
    var to: Int64
  }

  var time: UInt64
  var revision: UInt64
  var members: [Member]
  /// The actors that serve a role or have been called, on at most `DashboardLimits.actorNodesMax` nodes.
  var actors: [ActorInfo]
  var links: [Link]
  var linkCount: Int
  var certificates: [Certificate]
  var events: Events
  var sites: SitesInfo
}

/// Shows the nodes, their links and certificates, and the events of members and roles.
struct NodesPanel {
  let node: NodeServices

  func hosts() async -> HostsView {
    async let held = node.state.meshTraffic.certificates()
    async let actors = busyActors()
    async let breakdown = node.state.meshTraffic.breakdown(of: [])
    let overview = await node.state.overview.overview()
    let events = overview.traffic.events
    let view = node.cluster.view
    let now = node.clock.milliseconds()
    let members = await node.clusterStatus.members(MemberPage(includesUnseen: true)).map { member in
      HostsView.Member(
        name: member.name, address: member.address, locality: member.locality,
        state: member.shownState,
        since: now - min(now, UInt64(max(0, member.since * 1000))),
        consensus: ["leader", "voter"].contains(member.consensus) ? member.consensus : "follows", workloads: member.workloads,
        revision: member.revision ?? 0, roles: member.roles, allow: member.allow)
    }
    // The present holders of roles are shown even if no node remembers the events.
    let timeline = ClusterEvent.merged([events, ClusterEvents.roles(view.control)]).filter { $0.revision == nil }.map { event in
      let posture: String? = event.node.flatMap { try? NodeName($0) }.map { "\(view.control.desiredState(of: $0))" }
      var shown = event
      shown.state = event.state.map { MemberState.shown($0, posture: posture) }
      return shown
    }
    var spans: [NodeName: [CertificateSpan]] = await held
    // Use this node's full certificate list, since reports omit the CAs of other nodes.
    spans[node.name] = await node.control.certificates.map(\.span)
    let links = Self.links(await breakdown, overview.health.problems, overview.traffic.links)
    return HostsView(
      time: now, revision: view.control.revision.number, members: members, actors: await actors,
      links: Array(links.prefix(DashboardLimits.callRowsMax)), linkCount: links.count, certificates: Self.certificates(spans),
      events: HostsView.Events(from: timeline.first?.time ?? now, list: timeline),
      sites: node.features.sites.info(
        of: node.cluster, exporting: await node.snapshots.exports, atMilliseconds: node.clock.milliseconds()))
  }

  /// The page asks every few seconds, so it gets this node and the holders of roles first, and does not wait long.
  private func busyActors() async -> [ActorInfo] {
    let view = node.cluster.view
    let first = Set(Role.allCases.compactMap { view.control.roles[$0].holder } + [node.name])
    let alive: [NodeName] = view.members.filter { $0.state == .alive }.map(\.name)
    let asked = (alive.filter(first.contains) + alive.filter { !first.contains($0) }).prefix(DashboardLimits.actorNodesMax)
    let info = await node.actorDirectory.actors(of: Array(asked), within: .seconds(1))
    return info.actors.filter { $0.role != nil || $0.total.calls > 0 }
  }

  /// The links between nodes, with failing links first.
  private static func links(_ breakdown: CallBreakdown, _ problems: [MeshProblem], _ states: LinkStates) -> [HostsView.Link] {
    let sums = breakdown.sums { $0.link }
    let blamed = (problems + problems.flatMap(\.consequences)).compactMap { problem in
      problem.networkLink.map { ($0, problem.level.rawValue) }
    }
    let levels = Dictionary(blamed) { max($0, $1) }
    func rank(_ link: HostsView.Link) -> (Int, Int, String, String) {
      (-link.level, link.failures > 0 ? 0 : 1, link.from, link.to)
    }
    return Set(sums.keys).union(levels.keys).map { link in
      HostsView.Link(
        from: link.from, to: link.to, level: levels[link] ?? 0, attempts: sums[link]?.attempts ?? 0,
        failures: sums[link]?.failures ?? 0, isUnreached: states.unreached[link.to]?.contains(link.from) == true)
    }.sorted { rank($0) < rank($1) }
  }

  /// Lists each node's own certificates, and each CA only once.
  private static func certificates(_ held: [NodeName: [CertificateSpan]]) -> [HostsView.Certificate] {
    var seen: Set<CertificateSpan> = []
    return held.sorted { $0.key < $1.key }.flatMap { node, spans in
      spans.filter { $0.kind != HeldCertificate.Kind.ca.rawValue || seen.insert($0).inserted }.map { span in
        HostsView.Certificate(
          id: span.name, kind: span.kind == HeldCertificate.Kind.ca.rawValue ? "authority" : span.kind, node: node.string,
          from: span.from &* 1000, to: span.to &* 1000)
      }
    }
  }
}
