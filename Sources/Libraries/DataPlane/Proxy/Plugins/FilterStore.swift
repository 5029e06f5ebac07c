import SnapshotModel
import Synchronization
import Telemetry

/// The stores of a node's workloads. Each lives as long as its workload has filters.
final class FilterStores: Sendable {
  private struct Reference { weak var store: FilterStore? }
  private let stores = Mutex<[String: Reference]>([:])
  private let memories: Mutex<[String: FilterMemory]> = Mutex([:])

  func store(of workload: WorkloadFacts) -> FilterStore {
    stores.withLock { stores in
      if let known = stores[workload.key]?.store { return known }
      let newStore = FilterStore(workload)
      stores = stores.filter { $0.value.store != nil }
      stores[workload.key] = Reference(store: newStore)
      return newStore
    }
  }

  func memory(of namespace: String) -> FilterMemory {
    memories.withLock { memories in
      let memory = memories[namespace] ?? FilterMemory()
      memories[namespace] = memory
      return memory
    }
  }

  var metrics: [MetricFamily] { MetricFamily.merged(stores.withLock { $0.values.compactMap(\.store) }.map(\.families)) }
}

/// The data, queues and metrics that the filters of one workload share across workers, as those of one sidecar would.
final class FilterStore: Sendable {
  private struct Queue {
    let name: [UInt8]
    var items: ArraySlice<[UInt8]> = []
    var notify: @Sendable (UInt32) -> Void
  }

  private struct Contents {
    var data: [[UInt8]: (value: [UInt8], version: UInt32)] = [:]
    var queues: [Queue] = []
    var bytes = 0

    mutating func reserve(_ count: Int) throws {
      guard bytes + count <= FilterLimits.sharedBytes else { throw WasmStatus.internalFailure }
      bytes += count
    }

    func queueIndex(_ id: UInt32) throws -> Int {
      guard queues.indices.contains(Int(id) - 1) else { throw WasmStatus.notFound }
      return Int(id) - 1
    }
  }

  private let labels: [String]
  private let contents = Mutex(Contents())
  private let failures = Mutex<[String: Int]>([:])
  let metrics = Mutex(PluginMetrics())

  fileprivate init(_ workload: WorkloadFacts) { labels = [workload.namespace, workload.name] }

  func data(_ key: [UInt8]) -> (value: [UInt8], version: UInt32)? { contents.withLock { $0.data[key] } }

  /// - Parameter expected: the version that the stored value must have; 0 accepts any version.
  func setData(_ key: [UInt8], _ value: [UInt8], expected: UInt32) throws {
    try contents.withLock { contents in
      let old = contents.data[key]
      if let old, expected != 0, expected != old.version { throw WasmStatus.casMismatch }
      let growth: Int =
        if let old { value.count - old.value.count } else { value.count + key.count + FilterLimits.entryOverheadBytes }
      try contents.reserve(growth)
      // Versions skip 0 when they wrap around.
      contents.data[key] = (value, max(1, (old?.version ?? 0) &+ 1))
    }
  }

  /// The VM that registers a name last is notified of its items.
  func registerQueue(_ name: [UInt8], notify: @escaping @Sendable (UInt32) -> Void) throws -> UInt32 {
    try contents.withLock { contents in
      if let index = contents.queues.firstIndex(where: { $0.name == name }) {
        contents.queues[index].notify = notify
        return UInt32(index + 1)
      }
      guard contents.queues.count < FilterLimits.queues, name.count <= FilterLimits.nameBytes else {
        throw WasmStatus.internalFailure
      }
      contents.queues.append(Queue(name: name, notify: notify))
      return UInt32(contents.queues.count)
    }
  }

  func queue(named name: [UInt8]) -> UInt32? {
    contents.withLock { $0.queues.firstIndex { $0.name == name } }.map { UInt32($0 + 1) }
  }

  func enqueue(_ item: [UInt8], to id: UInt32) throws {
    let notify = try contents.withLock { contents in
      let index = try contents.queueIndex(id)
      try contents.reserve(item.count + FilterLimits.entryOverheadBytes)
      contents.queues[index].items.append(item)
      return contents.queues[index].notify
    }
    notify(id)
  }

  func dequeue(from id: UInt32) throws -> [UInt8] {
    try contents.withLock { contents in
      let index = try contents.queueIndex(id)
      let first = contents.queues[index].items.startIndex
      guard !contents.queues[index].items.isEmpty else { throw WasmStatus.empty }
      // Clear the slot, because a slice would otherwise retain the bytes of dropped items.
      let item = exchange(&contents.queues[index].items[first], with: [])
      contents.queues[index].items.removeFirst()
      contents.bytes -= item.count + FilterLimits.entryOverheadBytes
      return item
    }
  }

  func countFailure(of filter: String) { failures.withLock { $0[filter, default: 0] += 1 } }

  fileprivate var families: [MetricFamily] {
    let names = ["workload_namespace", "workload"]
    let failed = MetricFamily(
      \.meshFilterFailuresTotal,
      series: failures.withLock { $0 }.map { MetricSeries(labelValues: labels + [$0.key], value: .number(Double($0.value))) })
    return [failed] + metrics.withLock { $0 }.families(labelNames: names, values: labels)
  }
}
