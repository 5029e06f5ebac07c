import Cluster
import Membership
import Primitives
import Proxy
import Transport

/// Collects the decisions of a dry-run policy from all nodes.
public struct DryRunFanOut: Sendable {
  private let cluster: ClusterRuntime
  private let system: SocketActorSystem

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    self.system = system
  }

  /// The counts of each live node; nil for a node that does not answer in time, or whose version keeps none.
  public func counts(
    of namespace: String, _ name: String, action: String, within timeout: Duration
  ) async -> [NodeName: DryRunCount?] {
    let members = cluster.view.members.filter(\.state.isLive).map(\.name)
    let replies = await askAll(members) { node -> DryRunCount? in
      guard cluster.refusalToAsk(node) == nil else { return nil }
      let counts = try? await RemoteCall.with(timeout: timeout) { try await ProxyActor.on(node, using: system).dryRunCounts() }
      guard let counts else { return nil }
      return counts.first { ($0.namespace, $0.name, $0.action) == (namespace, name, action) }
        ?? DryRunCount(namespace: namespace, name: name, action: action)
    }
    return replies.reduce(into: [:]) { $0.updateValue($1.value, forKey: $1.key) }
  }
}
