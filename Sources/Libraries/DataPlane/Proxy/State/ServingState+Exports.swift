import SnapshotModel

extension ServingState {
  /// Whether the workload still exists and still exports to this receiver.
  func tells(_ key: Export.Key) -> Bool {
    guard let local = localWorkload(key: key.workload), let telemetry = snapshot.localWorkloads[local].telemetry else {
      return false
    }
    return [telemetry.client, telemetry.server].contains { side in
      guard let format = key.format else { return side.tracing?.receiver == key.receiver }
      return side.logs?.contains { $0.format == format && $0.output == .service(key.receiver) } ?? false
    }
  }

  /// Whether the export's receiver can be reached in this state.
  func reaches(_ key: Export.Key) -> Bool {
    guard let local = localWorkload(key: key.workload),
      let cluster = snapshot.localWorkloads[local].calledServices[key.receiver.service]
    else { return false }
    return snapshot.clusters[cluster].endpoints.contains { $0.health == .healthy }
  }
}
