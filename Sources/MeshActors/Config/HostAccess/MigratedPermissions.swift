import Consensus
import MeshObjects
import Primitives
import SnapshotModel

/// Turns what the objects of an unhardened cluster of 0.6.0 use of the hosts into permissions, which the Raft log keeps.
///
/// A node has to serve those objects before it can write anything, and nodes of 0.6.0 may accept more of them at any time. So the
/// permissions are the stored ones, and those that the objects after a *mark* need. Each change that this version validates
/// stores the result and moves the mark in its own entry, so that its objects gain nothing. The same holds for `MigratedGuards`,
/// which a hardened cluster has too.
package enum MigratedPermissions {
  private static let listKey: RecordKey = MigratedGuards.kind.key(name: "list")
  private static let markKey: RecordKey = MigratedGuards.markKey

  package static func all(in control: ControlState) -> Set<HostPermission> {
    guard !control.rights.isHardened else { return [] }
    let stored: Set<HostPermission> = (try? decode(control.auxiliary.records[listKey]?.bytes ?? [])) ?? []
    let mark: LogIndex = control.version(of: markKey)
    return mark < control.revision ? stored.union(needed(byObjectsAfter: mark, in: control)) : stored
  }

  /// Adds the records that belong into the entry of a change of objects.
  static func storing(on control: ControlState, gateways: @autoclosure () -> [WorkloadRecord], with others: AuxiliaryChange?)
    -> AuxiliaryChange
  {
    let guards = MigratedGuards(in: control)
    var records: AuxiliaryChange = others ?? AuxiliaryChange()
    records.puts += puts(of: all(in: control), on: control) + guards.puts(storing: guards.kept(at: gateways()))
    return records
  }

  /// The change that takes back the permission with this ID. It is refused if the state has changed meanwhile.
  package static func revoking(_ id: String, in control: ControlState, gateways: [WorkloadRecord], author: String)
    -> ConfigChange
  {
    let guards = MigratedGuards(in: control)
    var records = AuxiliaryChange()
    records.puts =
      puts(of: all(in: control).filter { $0.id != id }, on: control)
      + guards.puts(storing: guards.kept(at: gateways).filter { MigratedGuards.id(of: $0) != id })
    records.preconditions = [markKey: control.version(of: markKey)]
    var change = ConfigChange(.apply([], isStrict: false), author: author, expectedRevision: control.revision.number)
    change.auxiliary = records
    return change
  }

  /// Only a call shows whether an address or a name leads to the caller's host. So every endpoint outside the mesh counts, and
  /// so does the server of an Issuer.
  private static func needed(byObjectsAfter mark: LogIndex, in control: ControlState) -> Set<HostPermission> {
    let teams: Set<String> = control.rights.teamNames
    let settings = control.objects[RecordKey(MeshConfiguration.key)].flatMap { try? MeshObject.decode(canonical: $0.bytes) }
    let usual: HostConfinement = HostConfinement().under(meshSettings: settings)
    var found: Set<HostPermission> = []
    for (key, record) in control.objects where record.version > mark && !teams.contains(key.namespace) {
      guard let kind = ObjectKind(rawValue: key.kind) else { continue }
      if kind == .issuer { found.insert(HostPermission(.localEndpointNamespaces, in: key.namespace)) }
      guard kind.mayUseHost, let object = try? MeshObject.decode(canonical: record.bytes) else { continue }
      found.formUnion(object.hostUses.map { $0.permission(in: key.namespace) })
    }
    return found.filter { !usual.allows($0) }
  }

  private static func puts(of permissions: Set<HostPermission>, on control: ControlState) -> [ObjectPut] {
    // A record gets a new version only with new bytes.
    let mark = ObjectPut(key: markKey, bytes: Array("\(control.storeRevision.number)".utf8))
    let list: [UInt8] = permissions.map(\.bytes).sorted { $0.lexicographicallyPrecedes($1) }.flatMap(\.self)
    return list == control.auxiliary.records[listKey]?.bytes ?? [] ? [mark] : [mark, ObjectPut(key: listKey, bytes: list)]
  }

  private static func decode(_ bytes: [UInt8]) throws(ByteError) -> Set<HostPermission> {
    var reader = ByteReader(bytes)
    var permissions: Set<HostPermission> = []
    while !reader.isAtEnd {
      let setting: String = try reader.string(max: bytes.count)
      let namespace: String = try reader.string(max: bytes.count)
      let path: String = try reader.string(max: bytes.count)
      if let setting = HostPermission.Setting(rawValue: setting) {
        permissions.insert(HostPermission(setting, in: namespace, path: path))
      }
    }
    return permissions
  }

  /// Keeps the last result, since most snapshots follow changes of workloads, and objects after the mark have to be decoded.
  struct Cache: Sendable {
    private var source: (revision: LogIndex, mark: LogIndex, rights: Rights)?
    private var found: Set<HostPermission> = []
    /// As of the last call of `permissions(in:)`.
    private(set) var guards = MigratedGuards(in: ControlState())

    mutating func permissions(in control: ControlState) -> Set<HostPermission> {
      let present = (revision: control.revision, mark: control.version(of: markKey), rights: control.rights)
      if let source, source == present { return found }
      source = present
      guards = MigratedGuards(in: control)
      found = all(in: control)
      return found
    }
  }
}

extension HostPermission {
  /// Names the permission in a command. Its path would not do: an object's author has chosen that, and root pastes the command.
  package var id: String { hexString(Digest(of: bytes).bytes.prefix(6)) }

  fileprivate var bytes: [UInt8] {
    var writer = ByteWriter()
    for text in [setting.rawValue, namespace, path] { writer.string(text) }
    return writer.bytes
  }
}
