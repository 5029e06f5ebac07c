import Cluster
import Consensus
import MeshObjects
import Primitives

/// The records of one key: a configuration object, an auxiliary record, or both.
///
/// The auxiliary record of a configuration object is a merge patch with the fields that the configuration does not keep.
struct StoredEntry {
  var object: ObjectRecord?
  var auxiliary: ObjectRecord?

  var version: LogIndex { max(object?.version ?? .zero, auxiliary?.version ?? .zero) }

  /// The object with defaults, and without computed fields; nil when there is none.
  func json(as resource: Resource, in mesh: MeshState) -> JSONValue? {
    guard let object, var json = object.json?.removing("apiVersion") else {
      return auxiliary?.json.map { resource.defaulted(resource.object(of: $0)) }
    }
    json[metadata: "creationTimestamp"] = json.stampedCreation
    json[metadata: "managedFields"] = nil
    // The UID omits the cluster's name, which a restore changes, because owner references must survive a restore.
    json[metadata: "uid"] = APIObject.uid(of: "\(resource.key(json.objectName))", "\(object.created.number)")
    if resource.isSecret { json = Self.opened(json, with: mesh.secrets) }
    // A record with a spec is a custom resource from before its kind was built in.
    if let patch = auxiliary?.json, patch["spec"] == nil { json = MergePatch.apply(patch, to: json) }
    // Marking an object for deletion increments its generation, which the stored configuration does not track.
    if json.isTerminating { json = json.inNextGeneration }
    return resource.defaulted(json.withoutEmptyMetadata)
  }

  private static func opened(_ secret: JSONValue, with seal: SecretSeal) -> JSONValue {
    var opened = secret.removing("sealed", "data")
    let values = Base64.decode(secret.string(at: "sealed")).flatMap(seal.open)
    if secret["data"] != nil {
      opened[at: "data"] = values.flatMap { try? JSONValue(parsing: $0, limits: KubernetesLimits.stored) }
    }
    return opened
  }
}

extension ObjectRecord {
  var json: JSONValue? { try? JSONValue(parsing: bytes, limits: KubernetesLimits.stored) }
}

extension JSONValue {
  /// The creation time. `ObjectStamp` lists the last write first and, from generation 2 on, the creation second.
  var stampedCreation: JSONValue? {
    let writes = items(at: "metadata", "managedFields")
    let creationIndex: Int = self[metadata: "generation"]?.unsigned == 1 ? 0 : 1
    let creation = writes.dropFirst(creationIndex).first?["time"]?.unsigned
    return creation.map { Timestamp.json(Int64(clamping: $0)) }
  }

  /// Returns a copy with the generation incremented, if the object has one.
  var inNextGeneration: JSONValue {
    var next = self
    next[metadata: "generation"] = self[metadata: "generation"]?.unsigned.map { .integer($0 + 1) }
    return next
  }

  /// Drops empty metadata maps, or every `kubectl diff` would show `labels: {}`.
  var withoutEmptyMetadata: JSONValue {
    guard let metadata = self["metadata"]?.members else { return self }
    var object = self
    object[at: "metadata"] = .object(metadata.filter { $0.value != .object([:]) && $0.value != .array([]) && $0.value != "" })
    return object
  }
}

/// The change that one Raft entry made to one key.
struct StoredChange {
  let index: LogIndex
  let key: RecordKey
  let before: StoredEntry
  let after: StoredEntry
}

extension ControlState {
  func entry(_ key: RecordKey) -> StoredEntry { StoredEntry(object: objects[key], auxiliary: auxiliary.records[key]) }

  func keys(of resource: Resource) -> [RecordKey] {
    switch resource.storage {
    case .configuration(let kind) where kind.group == CertManager.group:
      Array(Set(objects.keys.filter(resource.owns)).union(auxiliary.records.keys.filter(resource.owns)))
    case .configuration: objects.keys.filter(resource.owns)
    case .auxiliary where resource.isCanaries:
      Array(Set(objects.keys.filter(resource.owns) + auxiliary.records.keys.filter(resource.owns)))
    case .auxiliary, .inert: auxiliary.records.keys.filter(resource.owns)
    case .view, .review: []
    }
  }

  /// Oldest first, and equal on all nodes; nil when the history does not reach back to `start`.
  func changes(of resource: Resource, after start: LogIndex) -> [StoredChange]? {
    if resource.storage == .view || start >= storeRevision { return [] }
    // The index after which the history of configuration objects is complete. Resources without such objects do not need it.
    let hasConfigurationObjects: Bool = resource.configurationKind != nil || resource.isCanaries
    let historyStart: LogIndex = hasConfigurationObjects ? revisions.all.first?.previous ?? revision : .zero
    guard max(historyStart, auxiliary.compacted) <= start else { return nil }
    // The histories hold only former values. So start from the present entries, and undo the writes, newest first.
    var undoing: [LogIndex: [RecordKey: [(inout StoredEntry) -> Void]]] = [:]
    for revision in revisions.all.reversed().prefix(while: { $0.number > start }) {
      for change in revision.changes where resource.owns(change.key) {
        undoing[revision.number, default: [:]][change.key, default: []].append { $0.object = change.before }
      }
    }
    for write in auxiliary.history.reversed().prefix(while: { $0.index > start }) where resource.owns(write.key) {
      undoing[write.index, default: [:]][write.key, default: []].append { $0.auxiliary = write.before }
    }
    var earlier: [RecordKey: StoredEntry] = [:]
    var changes: [StoredChange] = []
    for (index, keys) in undoing.sorted(by: { $0.key > $1.key }) {
      for (key, steps) in keys.sorted(by: { $0.key > $1.key }) {
        let after = earlier[key] ?? entry(key)
        let before = steps.reduce(into: after) { entry, undo in undo(&entry) }
        earlier[key] = before
        changes.append(StoredChange(index: index, key: key, before: before, after: after))
      }
    }
    return changes.reversed()
  }
}
