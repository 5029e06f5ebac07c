import Cluster
import Membership
import Primitives
import Transport

/// Detects when every live node routes by the current registry entries of this node's workloads.
public struct EndpointPropagation: Sendable {
  private let cluster: ClusterRuntime
  private let system: SocketActorSystem

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    self.system = system
  }

  /// Waits for all live nodes, at most for `limit`. Returns the nodes that have not confirmed by then.
  public func wait(for workloads: [WorkloadKey], within limit: Duration) async -> [NodeName] {
    let deadline = ContinuousClock.now + limit
    var entries: [[UInt8]] = []
    for key in workloads {
      if let entry = await cluster.signedEntry(namespace: key.namespace, name: key.name) { entries.append(entry) }
    }
    let signedEntries = entries
    // Relays ask most nodes on this node's behalf, and the remaining nodes are asked directly. Each result says whether the
    // node has confirmed.
    let confirmations = await Relays(cluster: cluster, system: system).wait(
      for: cluster.view.aliveNodes, until: deadline,
      relayed: { relay, request in
        var request: RelayRequest = request
        request.rows = signedEntries
        return try await relay.awaitRouting(request)
      },
      confirmed: { _, _ in true },
      directly: { node in await agreesInTime(node, signedEntries, deadline) })
    return confirmations.filter { !$0.value }.map(\.key).sorted()
  }

  /// On a relay, returns the nodes that confirm the registry entries in time. The caller decides whether the rest are gone.
  func routing(by entries: [[UInt8]], among nodes: [NodeName], until deadline: ContinuousClock.Instant) async -> [NodeName] {
    let replies = await askAll(nodes) { node -> Bool? in
      await result(by: deadline) {
        for entry in entries {
          let hasConfirmed: Bool = (try? await ProxyActor.on(node, using: system).awaitRouting(row: entry)) != nil
          guard hasConfirmed else { return nil }
        }
        return true
      }
    }
    return replies.filter { $0.value == true }.map(\.key)
  }

  /// Waits up to `limit` until this node routes by the workload's current registry entry.
  func waitForThisNode(_ key: WorkloadKey, within limit: Duration) async {
    guard let entry = await cluster.signedEntry(namespace: key.namespace, name: key.name) else { return }
    _ = await agreesInTime(cluster.local.name, [entry], .now + limit)
  }

  private func agreesInTime(_ node: NodeName, _ entries: [[UInt8]], _ deadline: ContinuousClock.Instant) async -> Bool {
    await result(by: deadline) { await agrees(node, entries, deadline) } ?? false
  }

  private func agrees(_ node: NodeName, _ entries: [[UInt8]], _ deadline: ContinuousClock.Instant) async -> Bool {
    for entry in entries {
      while true {
        let left = ContinuousClock.now.duration(to: deadline)
        guard left > .zero, !Task.isCancelled else { return false }
        do {
          try await RemoteCall.with(timeout: left) { try await ProxyActor.on(node, using: system).awaitRouting(row: entry) }
          break
        } catch {
          // A node that is no longer live routes no traffic, so it counts as confirmed.
          if cluster.view.member(node)?.state.isLive != true { return true }
          try? await Task.sleep(for: .milliseconds(20))
        }
      }
    }
    return true
  }
}
