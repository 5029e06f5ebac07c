import Primitives
import SnapshotModel

/// Remembers the services whose last workload on this node has gone, since callers that know only its address keep calling it.
struct StoppedServices {
  /// How long a stopped service is remembered, which is as long as `top` remembers calls.
  private static let memoryMilliseconds: UInt64 = 900_000
  private static let reportedMax: Int = 16

  private var running: Set<String> = []
  private var stopped: [String: UInt64] = [:]

  /// The ids of the stopped services, the latest first. Services that stopped at the same time are sorted by id.
  var latest: [String] { stopped.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(Self.reportedMax).map(\.key) }

  mutating func follow(_ snapshot: MeshSnapshot, at milliseconds: UInt64) {
    let now = Set(
      snapshot.localWorkloads.filter { !$0.isGateway }.compactMap { local -> String? in
        let facts = snapshot.workloads[local.workload]
        return facts.service.map { "\(facts.namespace)/\($0)" }
      })
    for service in running.subtracting(now) { stopped[service] = milliseconds }
    stopped = stopped.filter { !now.contains($0.key) && $0.value + Self.memoryMilliseconds > milliseconds }
    running = now
  }
}
