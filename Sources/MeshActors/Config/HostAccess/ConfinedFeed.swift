import MeshObjects
import Networking
import Primitives
import SnapshotModel

/// Filters objects on their way to the compiler, disabling each use of host resources that is not permitted.
///
/// Validating an object when it is written is not enough. The object may be older than the rules, may have been restored by a
/// rollback, or may have been validated against another node's cluster file.
public struct ConfinedFeed: Sendable {
  public private(set) var rules: HostConfinement
  /// The unmodified stored objects of the kinds that can refer to host resources.
  public private(set) var objects: [ObjectKey: StoredObject] = [:]
  /// For each object, the first of its references to host resources that was disabled.
  private var closed: [ObjectKey: HostUse] = [:]

  init(_ grants: HostGrants) { rules = HostConfinement(grants) }

  public var findings: [Finding] {
    closed.sorted { $0.key < $1.key }.map { key, use in
      let remedy = use.rewriting.map { ": \($0)" } ?? " until this node's cluster file has \(use.grant(in: key.namespace))"
      var finding = Finding(
        severity: .warning, code: Finding.Code.hostAccess, object: key.description, path: use.path,
        reason: "\(use.act); calls through it fail\(remedy)")
      switch objects[key]?.object.spec {
      case .serviceEntry(let entry)?: finding.hosts = entry.hosts
      case .destinationRule(let rule)?: finding.hosts = [rule.host]
      default: break
      }
      return finding
    }
  }

  /// Returns the change with forbidden uses disabled. After a rule change, it includes all objects that may use the host.
  mutating func confine(_ change: DecodedObjects.Change, migrated: Set<HostPermission> = [], teams: Set<String> = [])
    -> DecodedObjects.Change
  {
    let new = HostConfinement(rules.grants, migrated: migrated, teams: teams)
    switch change {
    case .everything(let all):
      objects = [:]
      closed = [:]
      // Naming the mesh's settings as gone resets the root namespace, in case `all` does not have them.
      _ = take(all, gone: [MeshConfiguration.key], new)
      return .everything(all.map { confined($0) })
    case .some(let gone, var put):
      let rulesChanged = take(put, gone: gone, new)
      if rulesChanged {
        put += Set(objects.keys).subtracting(put.map(\.key)).sorted().compactMap { objects[$0] }
      }
      return .some(gone: gone, put: put.map { confined($0) })
    }
  }

  /// Records the changed objects and the new rules. Returns whether the rules have changed.
  private mutating func take(_ put: [StoredObject], gone: [ObjectKey], _ next: HostConfinement) -> Bool {
    var new = next
    new.rootNamespace = rules.rootNamespace
    for key in gone {
      objects[key] = nil
      closed[key] = nil
    }
    for object in put where object.key.kind.mayUseHost { objects[object.key] = object }
    let settings = put.first { $0.key == MeshConfiguration.key }
    if settings != nil || gone.contains(MeshConfiguration.key) { new = new.under(meshSettings: settings?.object) }
    defer { rules = new }
    return new != rules
  }

  /// Returns the object with its forbidden uses of the host disabled, and notes the first of them in `closed`.
  private mutating func confined(_ stored: StoredObject) -> StoredObject {
    let key = stored.key
    let rules = rules
    var first: HostUse?
    defer { closed[key] = first }
    guard key.kind.mayUseHost else { return stored }
    let object = stored.object.closingHostUses { use in
      if rules.allow(use, in: key.namespace) { return false }
      first = first ?? use
      return true
    }
    return StoredObject(object, created: stored.created)
  }
}

extension HostConfinement {
  /// The directories under which these rules let objects open files and sockets, and the migrated paths.
  public var roots: HostRoots {
    // A team may be able to make a link where it may name a path, so such a path stays within its root.
    let named = migrated.filter { kept in
      !kept.path.isEmpty && !teams.contains { allows(HostPermission(kept.setting, in: $0, path: kept.path)) }
    }
    return HostRoots(files: grants.fileRoots, sockets: grants.socketRoots, others: Set(named.map(\.path)))
  }
}
