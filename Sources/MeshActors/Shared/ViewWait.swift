import Cluster

/// Returns when the cluster's view meets the condition, or at the deadline.
package func awaitView(
  of cluster: ClusterRuntime, after changes: ClusterChange = .all, by deadline: ContinuousClock.Instant,
  _ condition: @escaping @Sendable (ClusterView) -> Bool
) async {
  _ = await result(by: deadline) { () -> Bool? in
    for await _ in cluster.changes(of: changes) where condition(cluster.view) { break }
    return nil
  }
}
