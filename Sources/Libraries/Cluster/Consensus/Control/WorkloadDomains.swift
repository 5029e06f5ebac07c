import Primitives

/// The trust domains of a cluster's workloads. Nodes keep the domain of the cluster file for their own certificates, so that links,
/// rows and join tokens do not depend on a renaming.
public struct WorkloadDomains: Sendable, Hashable {
  private static let kind: MeshRecords.Kind = .served("WorkloadDomains")
  public static let key: RecordKey = kind.key(name: "own")
  /// Each name repeats every principal of every policy.
  public static let namesMax: Int = 8

  /// Certificates are issued under it.
  public private(set) var current: String
  /// Accepted as the cluster's own: the current name, former ones, and the next one while it is being announced.
  public private(set) var all: Set<String>

  public init(in control: ControlState, nodeDomain: String) {
    let bytes: [UInt8] = control.auxiliary.mesh[Self.kind][Self.key]?.bytes ?? []
    let names: [String] = bytes.split(separator: ASCII.space).map { String(decoding: $0, as: UTF8.self) }
    current = names.first ?? nodeDomain
    all = Set(names + [nodeDomain])
  }

  public var others: Set<String> { all.subtracting([current]) }

  public mutating func accept(_ name: String) { all.insert(name) }

  /// Only after every node accepts the name.
  public mutating func issue(under name: String) {
    accept(name)
    current = name
  }

  public var put: ObjectPut {
    ObjectPut(key: Self.key, bytes: Array(([current] + others.sorted()).joined(separator: " ").utf8))
  }
}
