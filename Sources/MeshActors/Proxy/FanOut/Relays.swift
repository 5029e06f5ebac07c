import Cluster
import Membership
import Primitives
import Transport

/// Asks many nodes through relays. A relay that fails only leaves more nodes to be asked directly.
struct Relays: Sendable {
  typealias Call = @Sendable (RelayActor, RelayRequest) async throws -> RelayReply

  let cluster: ClusterRuntime
  let system: SocketActorSystem

  /// Groups the nodes under relays. A node that has links to all others queries them directly instead.
  func tree(asking nodes: [NodeName]) -> RelayTree {
    let view = cluster.view
    let local = cluster.local.name
    let relays: [NodeName] =
      view.keptLinks == nil ? [] : view.aliveNodes.filter { $0 != local && view.isControlNode($0) }
    return RelayTree(asking: nodes, from: local, relays: relays)
  }

  /// Asks one relay. Returns nil if it fails, or answers for a node that it was not asked about.
  func ask(_ relay: NodeName, about nodes: [NodeName], within limit: Duration, _ call: Call) async -> RelayReply? {
    let timeout: Duration = min(limit, await RelayLimits.roundMax + cluster.gracePeriod / 2)
    let reply: RelayReply? = try? await RemoteCall.with(timeout: timeout) {
      try await call(RelayActor.on(relay, using: system), RelayRequest(nodes: nodes, within: timeout))
    }
    return reply.flatMap { Set($0.answered).isSubset(of: nodes) ? $0 : nil }
  }

  /// Waits for something on all the nodes.
  ///
  /// - Parameters:
  ///   - confirmed: makes the result for a node that a relay's reply has confirmed.
  ///   - directly: waits for one node, at most until the deadline.
  func wait<Value: Sendable>(
    for nodes: [NodeName], until deadline: ContinuousClock.Instant, relayed call: @escaping Call,
    confirmed: @escaping @Sendable (NodeName, RelayReply) -> Value, directly: @escaping @Sendable (NodeName) async -> Value
  ) async -> [TaskResult<NodeName, Value>] {
    let tree: RelayTree = tree(asking: nodes)
    async let own: [TaskResult<NodeName, Value>] = askAll(tree.direct, directly)
    let groups = await askAll(tree.groups) { group -> [TaskResult<NodeName, Value>] in
      var results: [TaskResult<NodeName, Value>] = []
      var left: [NodeName] = group.nodes
      for _ in 0..<RelayLimits.roundsMax {
        // Reserve half of the time for querying nodes directly.
        let time: Duration = ContinuousClock.now.duration(to: deadline) / 2
        guard let reply = await ask(group.relay, about: left, within: time, call) else { break }
        results += left.filter(reply.answered.contains).map { TaskResult($0, confirmed($0, reply)) }
        left.removeAll(where: reply.answered.contains)
        guard left.count > RelayLimits.stragglersMax else { break }
        try? await Task.sleep(for: RelayLimits.roundPause)
      }
      return results + (await askAll(left, directly))
    }
    return await own + groups.flatMap(\.value)
  }
}
