import Cluster
import Distributed
import Membership
import Networking
import Primitives
import Transport

/// Tests whether other nodes can connect to this one. Open links prove nothing, since a node behind NAT dials out.
public distributed actor ReachabilityActor: MeshActor {
  public static let name = "reachability"
  public static let targets = [
    MeshTarget("connectBack()", order: .concurrent) { (actor: ReachabilityActor) in try await actor.connectBack() },
    MeshTarget("connectBack(to:)", order: .concurrent) { (actor: ReachabilityActor, port: UInt16) in
      try await actor.connectBack(to: port)
    },
    MeshTarget("doubt()", order: .concurrent) { (actor: ReachabilityActor) in try await actor.doubt() },
  ]

  /// The time for one probe, which is long enough for a lost SYN to be sent again.
  private static let connectTimeout: Duration = .seconds(2)
  /// The most peers that are probed at once, which is more than a cluster has voters.
  private static let probesMax = 8

  private let cluster: ClusterRuntime
  private let doubted: @Sendable () -> Void

  public init(cluster: ClusterRuntime, doubted: @escaping @Sendable () -> Void, actorSystem: SocketActorSystem) {
    self.cluster = cluster
    self.doubted = doubted
    self.actorSystem = actorSystem
  }

  /// Whether the mesh port of the caller takes a connection, at the address that this node's proxy would use.
  public distributed func connectBack() async throws -> Bool { try await connectBack(to: cluster.local.meshPort) }

  /// Whether another port of the caller, such as its gateway's, accepts a connection.
  public distributed func connectBack(to port: UInt16) async throws -> Bool {
    guard let member = RemoteCall.caller.flatMap(cluster.view.member), member.state.isLive,
      let host = try provenHost(of: member) ?? member.hosts.reached(from: cluster.local.hosts),
      let address = SocketAddress(endpoint: host, port: port)
    else { throw MeshError(.unavailable, "\(cluster.local.name) knows no address of the caller") }
    return await ConnectProbe.probe(address, within: Self.connectTimeout, on: cluster.links.loop) == .healthy
  }

  /// Reports that the caller could not connect here. Other nodes then probe too, so one report takes no node out of service.
  public distributed func doubt() async throws { doubted() }

  /// For a worker node, the address that its link comes from, since it could announce any address; otherwise nil.
  private func provenHost(of member: Member) throws -> String? {
    guard let caller = RemoteCall.peer, !cluster.peerClass(of: caller).speaksForTheLog else { return nil }
    guard let linked = caller.host else { throw MeshError(.unavailable, "\(cluster.local.name) has no link to the caller") }
    if let host = member.hosts.all.first(where: { SocketAddress(endpoint: $0, port: 1)?.ip == linked }) { return host }
    throw cluster.refusal(
      DeniedAction(
        .node(member.name), mayNot: "have \(member.address.host) probed", needs: "a link from that address",
        remedy: "its link comes from \(linked)"))
  }

  /// Whether any known peer's link port accepts a connection. The kernel accepts even if the process is busy.
  public static func anyPeerListens(_ cluster: ClusterRuntime) async -> Bool {
    let seeds = Set(cluster.view.dialled + cluster.local.seeds).filter { $0.name != cluster.local.name }
    let addresses = seeds.shuffled().prefix(probesMax).compactMap {
      SocketAddress(endpoint: $0.hosts.reached(from: cluster.local.hosts) ?? $0.address.host, port: $0.address.port)
    }
    return await askAll(addresses) { await ConnectProbe.probe($0, within: connectTimeout, on: cluster.links.loop) }
      .contains { $0.value == .healthy }
  }

  /// Whether another member, or this host if there is none, can connect to a port of this node. Nil if nobody tried.
  public static func isOpen(_ port: UInt16, _ cluster: ClusterRuntime, using system: SocketActorSystem) async -> Bool? {
    let view = cluster.view
    if let witness = view.aliveNodes.first(where: { $0 != cluster.local.name && view.keptLinks?.contains($0) ?? true }) {
      return try? await RemoteCall.with(timeout: connectTimeout * 2) {
        try await on(witness, using: system).connectBack(to: port)
      }
    }
    guard let address = SocketAddress(endpoint: cluster.local.address.host, port: port) else { return nil }
    return await ConnectProbe.probe(address, within: connectTimeout, on: cluster.links.loop) == .healthy
  }

  /// By port of this node, whether each other member can connect to it. A member that does not answer is left out.
  public static func survey(_ ports: [UInt16], _ cluster: ClusterRuntime, using system: SocketActorSystem) async -> [UInt16:
    [NodeName: Bool]]
  {
    let witnesses = cluster.view.aliveNodes.filter { $0 != cluster.local.name }
    let probes: [(port: UInt16, node: NodeName)] = ports.flatMap { port in witnesses.map { (port, $0) } }
    let replies = await askAll(probes) { probe in
      try? await RemoteCall.with(timeout: connectTimeout * 2) {
        try await on(probe.node, using: system).connectBack(to: probe.port)
      }
    }
    return replies.reduce(into: [:]) { $0[$1.key.port, default: [:]][$1.key.node] = $1.value }
  }

  /// Asks a few members to connect to this node, and tells the cluster of those that could not. Returns the answers that came.
  public static func survey(_ cluster: ClusterRuntime, using system: SocketActorSystem) async -> [NodeName: Bool] {
    let view: ClusterView = cluster.view
    let witnesses = view.aliveNodes.filter { $0 != cluster.local.name && view.keptLinks?.contains($0) ?? true }.shuffled()
      .prefix(MembershipLimits.witnessesMax)
    let replies = await askAll(Array(witnesses)) { node in
      try? await RemoteCall.with(timeout: connectTimeout * 2) { try await on(node, using: system).connectBack() }
    }
    let answers: [NodeName: Bool] = replies.reduce(into: [:]) { $0[$1.key] = $1.value }
    if !answers.isEmpty { await cluster.report(unreachableFrom: answers.filter { !$0.value }.keys.sorted()) }
    return answers
  }
}
