import Synchronization

/// The memory that the plug-ins and scripts of one namespace use on all workers.
public final class FilterMemory: Sendable {
  /// A team's memory share before its quota factor is applied: a quarter of what all scripts may use.
  public static let teamBytes: Int = max(FilterLimits.luaMemoryBytes, MemoryGauge.limit() / 16)

  fileprivate let bytes: Atomic<Int> = Atomic(0)
}

/// What one VM has added to the `FilterMemory` of its namespace.
final class MemoryCharge {
  /// Memory is charged in steps, because a script's heap changes with every call and all workers share the counter.
  private static let stepBytes: Int = 64 << 10

  private let memory: FilterMemory
  private let namespace: String
  private let worker: Worker
  private var charged: Int = 0
  /// The error message, set permanently once the VM exceeds its team's memory quota.
  private(set) var refusal: String?

  init(in namespace: String, on worker: Worker) {
    self.namespace = namespace
    self.worker = worker
    memory = worker.shared.filterStores.memory(of: namespace)
  }

  deinit { release() }

  /// Charges the VM's memory use. Returns false if the quota is exceeded and the VM must stop.
  func allows(_ bytes: Int) -> Bool {
    let growth = bytes / Self.stepBytes * Self.stepBytes - charged
    guard growth != 0 else { return refusal == nil }
    charged += growth
    let total = memory.bytes.add(growth, ordering: .relaxed).newValue
    if growth > 0, let share = worker.state.filterMemoryShares[namespace], total > share {
      refusal = "the plug-ins and scripts of namespace \(namespace) use more than their team's \(share >> 20) MiB on this node"
    }
    return refusal == nil
  }

  func release() { memory.bytes.subtract(exchange(&charged, with: 0), ordering: .relaxed) }
}
