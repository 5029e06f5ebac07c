/// The workloads of this node that have crashed or become unhealthy twice within two minutes.
public struct RepeatedLapses: Sendable {
  /// As `namespace/name`.
  var workloads: [String] = []
  /// The service ids of the workloads that have no port. Such a workload is not in the registry between two starts.
  var servicesWithoutPort: [String] = []
}
