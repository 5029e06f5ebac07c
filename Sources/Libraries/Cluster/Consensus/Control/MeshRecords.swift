/// The mesh's internal auxiliary records, by kind. Writes create no configuration revision, and `rollback` ignores them.
public struct MeshRecords: Sendable, Equatable {
  public struct Kind: Hashable, Sendable {
    let group: String
    let name: String

    /// Records that the data plane depends on: a change publishes a snapshot on every node.
    public static func served(_ name: String) -> Kind { Kind(group: servedGroup, name: name) }
    /// Records that only the control plane reads.
    public static func kept(_ name: String) -> Kind { Kind(group: keptGroup, name: name) }

    public func key(namespace: String = "", name: String) -> RecordKey {
      RecordKey(group: group, kind: self.name, namespace: namespace, name: name)
    }

    // No API group has an underscore, so the Kubernetes API can neither read nor write these.
    fileprivate static let servedGroup: String = "mesh_served"
    fileprivate static let keptGroup: String = "mesh_kept"
  }

  private var byKind: [Kind: [RecordKey: ObjectRecord]] = [:]

  public subscript(kind: Kind) -> [RecordKey: ObjectRecord] { byKind[kind] ?? [:] }

  public func hasOtherServedRecords(than other: MeshRecords) -> Bool {
    Set(byKind.keys).union(other.byKind.keys).contains { $0.group == Kind.servedGroup && byKind[$0] != other.byKind[$0] }
  }

  /// Ignores the keys of other groups.
  mutating func set(_ key: RecordKey, to record: ObjectRecord?) {
    guard key.group == Kind.servedGroup || key.group == Kind.keptGroup else { return }
    let kind = Kind(group: key.group, name: key.kind)
    byKind[kind, default: [:]][key] = record
    if byKind[kind]?.isEmpty == true { byKind[kind] = nil }
  }
}
