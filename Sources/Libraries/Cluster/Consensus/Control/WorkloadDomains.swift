import Primitives

/// The trust domains of the cluster's workloads. Node certificates keep the cluster file's domain, so renaming does not affect
/// links, registry entries or join tokens.
public struct WorkloadDomains: Sendable, Hashable {
  private static let kind: MeshRecords.Kind = .served("WorkloadDomains")
  public static let key: RecordKey = kind.key(name: "own")
  /// The most trust domain names. Every principal in every policy is repeated for each name.
  public static let namesMax: Int = 8

  /// The trust domain in which certificates are issued.
  public private(set) var current: String
  /// All trust domains accepted as the cluster's own: the current one, former ones, and the next during a rename.
  public private(set) var all: Set<String>

  public init(in control: ControlState, nodeDomain: String) {
    let bytes: [UInt8] = control.auxiliary.mesh[Self.kind][Self.key]?.bytes ?? []
    let names: [String] = bytes.split(separator: ASCII.space).map { String(decoding: $0, as: UTF8.self) }
    current = names.first ?? nodeDomain
    all = Set(names + [nodeDomain])
  }

  public var others: Set<String> { all.subtracting([current]) }

  public mutating func accept(_ name: String) { all.insert(name) }

  /// Switches issuance to this trust domain. Call it only after every node accepts the name.
  public mutating func issue(under name: String) {
    accept(name)
    current = name
  }

  public var put: ObjectPut {
    ObjectPut(key: Self.key, bytes: Array(([current] + others.sorted()).joined(separator: " ").utf8))
  }
}
