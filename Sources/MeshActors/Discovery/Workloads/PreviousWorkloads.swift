import Membership
import Primitives

/// The workloads that a node's process had, kept on the disk for the next process.
public struct PreviousWorkloads: Sendable {
  var health: [WorkloadKey: WorkloadHealth] = [:]

  public init() {}

  public init(of node: NodeName, in registry: Registry) {
    for key in registry.workloadKeys(of: node) {
      guard let entry = registry.workload(key, live: [])?.entry, !entry.isGateway, entry.health != .leaving else { continue }
      health[WorkloadKey(namespace: entry.namespace, name: entry.name)] = entry.health
    }
  }

  /// Decodes as much as possible. A workload that is missing from the result is merely treated as new.
  public init(bytes: [UInt8]) {
    var reader = ByteReader(bytes)
    func label() -> DNSLabel? { try? DNSLabel(reader.string(max: DNSLabel.bytesMax)) }
    while let namespace = label(), let name = label(), let state = try? reader.uint8() {
      health[WorkloadKey(namespace: namespace, name: name)] = WorkloadHealth(rawValue: state)
    }
  }

  public var bytes: [UInt8] {
    var writer = ByteWriter(reserving: health.count * 32)
    for (key, state) in health.sorted(by: { $0.key < $1.key }) {
      writer.string(key.namespace.string)
      writer.string(key.name.string)
      writer.uint8(state.rawValue)
    }
    return writer.bytes
  }
}
