import Cluster
import Membership
import Primitives
import Proxy
import Transport

/// Asks all nodes for what their dry-run policies would have decided.
public struct DryRunFanOut: Sendable {
  private let cluster: ClusterRuntime
  private let system: SocketActorSystem

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    self.system = system
  }

  /// By live node; nil of one that does not answer in time, or is too old to know.
  public func counts(
    of namespace: String, _ name: String, action: String, within timeout: Duration
  ) async -> [NodeName: DryRunCount?] {
    let members = cluster.view.members.filter(\.state.isLive).map(\.name)
    return await withTaskGroup(of: (NodeName, DryRunCount?).self) { group in
      for node in members {
        group.addTask { [system] in
          let all = try? await RemoteCall.with(timeout: timeout) {
            try await ProxyActor.on(node, using: system).dryRunCounts()
          }
          let nothing = DryRunCount(namespace: namespace, name: name, action: action)
          return (
            node,
            all.map { counts in
              counts.first { ($0.namespace, $0.name, $0.action) == (namespace, name, action) } ?? nothing
            }
          )
        }
      }
      var counts: [NodeName: DryRunCount?] = [:]
      for await (node, count) in group { counts.updateValue(count, forKey: node) }
      return counts
    }
  }
}
