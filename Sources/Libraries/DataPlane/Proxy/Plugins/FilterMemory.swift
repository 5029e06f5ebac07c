import Synchronization

/// The memory that the plug-ins and scripts of one namespace use on all workers.
public final class FilterMemory: Sendable {
  /// A team's share before the factor of its quota. It leaves three quarters of what all scripts may use to the others.
  public static let teamBytes: Int = max(FilterLimits.luaMemoryBytes, MemoryGauge.limit() / 16)

  fileprivate let bytes: Atomic<Int> = Atomic(0)
}

/// What one VM has added to the `FilterMemory` of its namespace.
final class MemoryCharge {
  /// A script's heap changes with every call, and the count is shared by all workers.
  private static let stepBytes: Int = 64 << 10

  private let memory: FilterMemory
  private let namespace: String
  private let worker: Worker
  private var charged: Int = 0
  /// Set for good once the VM has grown beyond its team's share.
  private(set) var refusal: String?

  init(in namespace: String, on worker: Worker) {
    self.namespace = namespace
    self.worker = worker
    memory = worker.filters.stores.memory(of: namespace)
  }

  deinit { release() }

  /// False when the VM has to end.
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
