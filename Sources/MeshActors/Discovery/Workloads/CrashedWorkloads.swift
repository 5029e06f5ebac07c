import Cluster
import Consensus
import Membership
import Primitives

/// Decides how long the workloads that have crashed on this node stay listed.
struct CrashedWorkloads {
  private struct Crash {
    let key: WorkloadKey
    let service: DNSLabel
    /// How many workloads the service had before its crashes began.
    let replicas: Int
    /// Nil if the service had no address yet.
    let host: String?
  }

  /// A program that crashes again and again under new names must not fill the registry.
  private static let countMax: Int = 32
  static let reviewInterval: Duration = .seconds(1)

  private var crashes: [Crash] = []
  /// The registry version at the last check that found no crashed workload replaced.
  private var reviewed: UInt64?

  func contains(_ key: WorkloadKey) -> Bool { crashes.contains { $0.key == key } }

  mutating func add(_ key: WorkloadKey, of service: DNSLabel, in view: ClusterView) {
    let running = view.registry.workloads(live: []).count { $0.entry.namespace == key.namespace && $0.entry.service == service }
    let replicas = crashes.filter { $0.key.namespace == key.namespace && $0.service == service }.map(\.replicas).reduce(
      running, max)
    let prefix = "\(service).\(key.namespace).svc."
    let host = view.control.addresses.map(\.key).filter { $0.hasPrefix(prefix) }.min()
    crashes.append(Crash(key: key, service: service, replicas: max(1, replicas), host: host))
  }

  mutating func remove(_ key: WorkloadKey) { crashes.removeAll { $0.key == key } }

  /// Returns a crashed workload to delist, because its service has all its replicas again or was removed.
  mutating func superseded(in view: ClusterView, on node: NodeName) -> WorkloadKey? {
    if crashes.count > Self.countMax { return crashes[0].key }
    if let forgotten = crashes.first(where: { $0.host.map { view.control.addresses[$0] == nil } == true }) {
      return forgotten.key
    }
    guard reviewed != view.registry.changeMark else { return nil }
    let running = view.registry.workloads(live: [])
    let replaced = crashes.first { crash in
      let replicas = running.filter { $0.entry.namespace == crash.key.namespace && $0.entry.service == crash.service }
      return replicas.count { $0.owner != node || $0.entry.name != crash.key.name } >= crash.replicas
    }
    if replaced == nil { reviewed = view.registry.changeMark }
    return replaced?.key
  }

  var keys: [WorkloadKey] { crashes.map(\.key) }
}
