import Consensus
import Glibc
import MeshObjects
import Primitives
import SnapshotModel

/// Plans a deletion with its consequences: finalizers, dependents, and the content of a namespace or of a definition.
struct Deletion {
  private let mesh: MeshState
  private let catalog: Catalog
  private var deleted: Set<RecordKey> = []
  /// The updated records of objects that are kept, either marked as terminating or with an owner removed.
  private var edited: [RecordKey: JSONValue] = [:]
  /// Keys by the uid of an owner.
  private var dependents: [String: [RecordKey]] = [:]

  init(in mesh: MeshState, catalog: Catalog, by user: APIUser) {
    self.mesh = mesh
    self.catalog = catalog
    // Most records have no owner, and are not parsed.
    for (key, record) in mesh.control.auxiliary.records where user.mayChange(key.namespace) && Self.mentionsOwners(record.bytes)
    {
      for owner in record.json?.owners ?? [] { dependents[owner.string(at: "uid"), default: []].append(key) }
    }
  }

  private static func mentionsOwners(_ json: [UInt8]) -> Bool {
    strstr(String(decoding: json, as: UTF8.self), #""ownerReferences""#) != nil
  }

  var transaction: Transaction {
    var transaction = Transaction(on: mesh.control)
    for key in deleted.sorted() where mesh.control.version(of: key) != .zero { transaction.delete(key) }
    for (key, record) in edited where !deleted.contains(key) { transaction.putAuxiliary(record, at: key) }
    return transaction
  }

  static func terminating(_ object: JSONValue, at now: Int64) -> JSONValue {
    guard !object.isTerminating else { return object }
    return MergePatch.apply(
      ["metadata": ["deletionTimestamp": Timestamp.json(now), "deletionGracePeriodSeconds": .integer(0)]],
      to: object.inNextGeneration)
  }

  /// - Parameters:
  ///   - orphans: if true, the dependents of `root` are kept, and only lose their owner reference.
  ///   - isFinalized: whether the request removes the last finalizer of `root`, so that its stored finalizers no longer count.
  mutating func delete(_ root: RecordKey, orphans: Bool = false, isFinalized: Bool = false) throws {
    if orphans { _ = releaseDependents(of: root) }
    var pending = [root]
    while let key = pending.popLast() {
      let record = record(key)
      let isFinalizedRoot: Bool = isFinalized && key == root
      // An object with finalizers is only marked as terminating, and keeps its content and its dependents.
      if !record.finalizers.isEmpty, !isFinalizedRoot {
        if !record.isTerminating { edited[key] = Self.terminating(record, at: mesh.now) }
      } else if deleted.insert(key).inserted {
        pending += try content(of: key)
        pending += releaseDependents(of: key)
      }
    }
  }

  private func record(_ key: RecordKey) -> JSONValue { edited[key] ?? mesh.control.auxiliary.records[key]?.json ?? [:] }

  /// Removes the object from the owner references of its dependents, and returns those that have no owner left.
  private mutating func releaseDependents(of key: RecordKey) -> [RecordKey] {
    guard !dependents.isEmpty, let resource = catalog.resources.first(where: { $0.owns(key) }),
      let uid = mesh.control.entry(key).json(as: resource, in: mesh)?.uid
    else { return [] }
    var ownerless: [RecordKey] = []
    for dependent in dependents.removeValue(forKey: uid) ?? [] {
      var record = record(dependent)
      record[metadata: "ownerReferences"] = .array(record.owners.filter { $0.string(at: "uid") != uid })
      edited[dependent] = record.withoutEmptyMetadata
      if record.owners.isEmpty { ownerless.append(dependent) }
    }
    return ownerless
  }

  /// The objects that go with a deleted CRD or namespace. Throws if one of them has finalizers, or the namespace has to stay.
  private func content(of key: RecordKey) throws -> [RecordKey] {
    var keys: [RecordKey] = []
    if Catalog.definitions.owns(key) {
      keys = catalog.resources.filter { $0.isCustom && $0.qualifiedName == key.name }.flatMap(mesh.control.keys)
      // Deleting Flagger's CRD does not delete the mesh's own Canaries.
      keys.removeAll { mesh.control.objects[$0] != nil }
    } else if key.group.isEmpty, key.kind == ObjectKind.namespace.rawValue {
      guard !MeshView.permanentNamespaces.contains(key.name) else { throw StatusError(.forbidden, "\(key) may not be deleted") }
      if let running = mesh.workloads.first(where: { $0.record.namespace == key.name })?.record {
        throw StatusError(.conflict, "\(key) has workloads, such as \(running.name) on \(running.node); stop them first")
      }
      keys = [mesh.control.objects, mesh.control.auxiliary.records].flatMap { $0.keys.filter { $0.namespace == key.name } }
    }
    if let held = keys.first(where: { !deleted.contains($0) && !record($0).finalizers.isEmpty }) {
      throw StatusError(.conflict, "\(key) holds \(held), which has finalizers; delete that first")
    }
    return keys
  }
}
