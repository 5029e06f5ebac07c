import SnapshotModel

extension ServingState {
  /// Whether the workload is still there, and its receiver still to be told.
  func tells(_ key: Export.Key) -> Bool {
    guard let local = localWorkload(key: key.workload), let telemetry = snapshot.localWorkloads[local].telemetry else {
      return false
    }
    return [telemetry.client, telemetry.server].contains { side in
      guard let format = key.format else { return side.tracing?.receiver == key.receiver }
      return side.logs?.contains { $0.format == format && $0.output == .service(key.receiver) } ?? false
    }
  }

  /// Whether there is a receiver to be seen.
  func reaches(_ key: Export.Key) -> Bool {
    guard let local = localWorkload(key: key.workload),
      let cluster = snapshot.localWorkloads[local].calledServices[key.receiver.service]
    else { return false }
    return snapshot.clusters[cluster].endpoints.contains { $0.health == .healthy }
  }
}
