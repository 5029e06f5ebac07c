import Cluster
import Consensus
import MeshObjects
import Primitives
import SnapshotModel

/// The policies, plug-ins and filters that guard every host name of the default gateway, because 0.6.0 let those of any
/// namespace do so. `MigratedPermissions` stores them, and explains the mark.
package struct MigratedGuards: Sendable {
  static let kind: MeshRecords.Kind = .served("MigratedPermissions")
  /// Only the version of this record counts.
  static let markKey: RecordKey = kind.key(name: "mark")
  private static let listKey: RecordKey = kind.key(name: "guards")
  private static let kinds: Set<ObjectKind> = [
    .authorizationPolicy, .requestAuthentication, .envoyFilter, .wasmPlugin, .trafficExtension,
  ]

  private let stored: Set<ObjectKey>
  /// The objects with selectors that 0.6.0 has accepted since the mark. The log does not know the gateways' labels.
  private var unmarked: [ObjectKey: PolicyTarget] = [:]

  package init(in control: ControlState) {
    let list = String(decoding: control.auxiliary.records[Self.listKey]?.bytes ?? [], as: UTF8.self)
    stored = Set(
      list.split(separator: " ").map { $0.split(separator: "/").map(String.init) }.compactMap { parts -> ObjectKey? in
        guard parts.count == 3, let kind = ObjectKind(rawValue: parts[0]) else { return nil }
        return ObjectKey(kind: kind, namespace: parts[1], name: parts[2])
      })
    let mark: LogIndex = control.version(of: Self.markKey)
    guard mark < control.revision, control.settings.isolatesTenants != true else { return }
    let settings = control.objects[RecordKey(MeshConfiguration.key)].flatMap { try? MeshObject.decode(canonical: $0.bytes) }
    let root: String = HostConfinement().under(meshSettings: settings).rootNamespace
    let exempt: Set<String> = control.rights.teamNames.union([root, GatewayDefinition.defaultNamespace])
    for (key, record) in control.objects where record.version > mark && !exempt.contains(key.namespace) {
      guard ObjectKind(rawValue: key.kind).map(Self.kinds.contains) == true,
        let object = try? MeshObject.decode(canonical: record.bytes), let target = object.policyTarget,
        target.matchLabels?.isEmpty == false
      else { continue }
      unmarked[object.key] = target
    }
  }

  /// The objects that guard every host name of a default gateway, provided that they select it.
  package var candidates: Set<ObjectKey> { stored.union(unmarked.keys) }

  /// The objects that select one of these gateways, or the default gateway with its usual labels, or that did when they were stored.
  package func kept(at gateways: @autoclosure () -> [WorkloadRecord]) -> Set<ObjectKey> {
    if unmarked.isEmpty { return stored }
    let usual = GatewayDefinition.nodeDefault
    let labels: [[String: String]] =
      gateways().map(\.labels).filter(GatewayLabels.isDefault)
      + [usual.publishedLabels.merging([CanonicalLabels.nameKey: usual.name]) { $1 }]
    return stored.union(unmarked.filter { labels.contains(where: $0.value.singlesOut) }.keys)
  }

  /// The write that makes these the stored objects, unless they are already.
  func puts(storing guards: Set<ObjectKey>) -> [ObjectPut] {
    if guards == stored { return [] }
    return [ObjectPut(key: Self.listKey, bytes: Array(guards.map(Self.text).sorted().joined(separator: " ").utf8))]
  }

  /// Names an object's permission in a command.
  package static func id(of key: ObjectKey) -> String { hexString(Digest(of: Array(text(key).utf8)).bytes.prefix(6)) }

  private static func text(_ key: ObjectKey) -> String { "\(key.kind.rawValue)/\(key.namespace)/\(key.name)" }
}
