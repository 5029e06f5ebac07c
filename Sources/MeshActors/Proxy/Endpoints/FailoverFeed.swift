import MeshCompiler
import Primitives
import Proxy
import SnapshotModel

/// Tracks the workloads whose connections are closed when they become unhealthy, and reports which are down.
struct FailoverFeed {
  private var records: [String: WorkloadRecord] = [:]

  mutating func take(_ change: WorkloadFeed.Change) {
    let changed: [WorkloadRecord]
    switch change {
    case .everything(let all):
      records = [:]
      changed = all
    case .some(let gone, let put):
      for key in gone { records[key] = nil }
      changed = put
    }
    for record in changed {
      let isWanted = record.labels[FailoverLabels.endsConnections] == "true"
      if isWanted || !records.isEmpty { records[record.key] = isWanted ? record : nil }
    }
  }

  /// Returns the endpoints that are down. A reloading or suspected node does not count, as it is away only for a moment.
  func down(isDead: (NodeName) -> Bool) -> Set<ConnectionEndings.DownEndpoint> {
    var down: Set<ConnectionEndings.DownEndpoint> = []
    for record in records.values {
      let isDown = record.health == .unhealthy || isDead(record.node)
      let services: [String?] = isDown ? [nil] : record.checkedServices.filter { !$0.value }.map(\.key)
      for port in record.ports { down.formUnion(services.map { .init(record.endpointKey(port: port.port), service: $0) }) }
    }
    return down
  }
}
