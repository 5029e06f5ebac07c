import Cluster
import Distributed
import Membership
import Primitives
import Transport

/// Forwards another node's query to a group of nodes, so that no node needs a link to all the others.
public distributed actor RelayActor: MeshActor {
  public static let name: String = "relay"
  public static let targets = [
    MeshTarget("collect(_:)", order: .concurrent) { (actor: RelayActor, request: RelayRequest) in
      try await actor.collect(request)
    },
    MeshTarget("awaitRouting(_:)", order: .concurrent) { (actor: RelayActor, request: RelayRequest) in
      try await actor.awaitRouting(request)
    },
  ]

  private let cluster: ClusterRuntime
  private let traffic: TrafficCollection

  public init(cluster: ClusterRuntime, traffic: TrafficCollection, actorSystem: SocketActorSystem) {
    self.cluster = cluster
    self.traffic = traffic
    self.actorSystem = actorSystem
  }

  /// Waits for the nodes to serve a revision, or collects their traffic.
  public distributed func collect(_ request: RelayRequest) async throws -> RelayReply {
    let nodes: [NodeName] = try members(of: request)
    if let revision = request.revision {
      let propagation = RevisionPropagation(cluster: cluster, system: actorSystem)
      let serving: [NodeName: [UnopenedPort]] = await propagation.serving(revision, among: nodes, within: request.time)
      return RelayReply(answered: serving.keys.sorted(), unopened: serving.filter { !$0.value.isEmpty })
    }
    if let known = request.known { return await traffic.sum(of: nodes, besides: known, within: request.time) }
    guard let questions = request.questions else {
      throw MeshError(.invalid, "\(cluster.local.name) does not know the question")
    }
    let asked: [NodeName: TrafficQuestion] = Dictionary(zip(request.nodes, questions).filter { nodes.contains($0.0) }) { $1 }
    return await traffic.reports(asked, within: request.time)
  }

  /// Waits until the nodes route by the registry entries. Separate from `collect`, since worker nodes may call it too.
  public distributed func awaitRouting(_ request: RelayRequest) async throws -> RelayReply {
    let nodes: [NodeName] = try members(of: request)
    let deadline: ContinuousClock.Instant = .now + request.time
    let propagation = EndpointPropagation(cluster: cluster, system: actorSystem)
    // Confirm the registry entries locally first, since nonexistent ones would leave calls waiting on all other nodes.
    guard let entries = request.rows,
      await propagation.routing(by: entries, among: [cluster.local.name], until: deadline).count == 1
    else { return RelayReply() }
    return RelayReply(answered: await propagation.routing(by: entries, among: nodes, until: deadline))
  }

  /// Returns the requested nodes that are alive and in this node's log, so that their rights are known.
  private func members(of request: RelayRequest) throws -> [NodeName] {
    guard !cluster.isWorker else { throw MeshError(.unavailable, "\(cluster.local.name) is a worker node, and relays nothing") }
    let view: ClusterView = cluster.view
    return request.nodes.filter { view.isTrusted($0) && view.member($0)?.state.isLive == true }
  }
}
