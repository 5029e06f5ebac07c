import Consensus
import MeshActors
import MeshObjects
import Primitives

/// The records that one request writes, as one change of the configuration. It puts or deletes configuration objects, never both.
struct Transaction {
  let control: ControlState
  private var sources: [ConfigSource] = []
  private var deletedObjects: [ConfigChange.ObjectName] = []
  private var auxiliary = AuxiliaryChange()

  /// Metadata stored in the auxiliary record, so that it does not make equal configuration objects differ.
  private static let auxiliaryPaths: [ArraySlice<String>] =
    [
      "uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "generateName", "finalizers",
      "ownerReferences", "managedFields",
    ].map { ["metadata", $0] } + [["metadata", "annotations", JSONValue.lastAppliedAnnotation], ["status"]]

  init(on control: ControlState) { self.control = control }

  var isEmpty: Bool { sources.isEmpty && deletedObjects.isEmpty && auxiliary.puts.isEmpty && auxiliary.deletes.isEmpty }

  /// Makes the change fail if this key is written before the change commits.
  mutating func depend(on key: RecordKey) { auxiliary.preconditions[key] = control.version(of: key) }

  /// Stores an object. A configuration object is split: `auxiliaryPaths` go into its auxiliary record, and the rest is applied.
  ///
  /// - Parameter old: the stored object as `StoredEntry.json` returns it; nil for a new object.
  mutating func put(_ object: JSONValue, replacing old: JSONValue?, as resource: Resource) {
    let key = resource.key(object.objectName)
    // A custom resource stored before its kind became built in turns into a configuration object at its next write.
    let isNotYetConfiguration: Bool =
      resource.group == CertManager.group && resource.configurationKind != nil && control.objects[key] == nil
    let old = isNotYetConfiguration ? nil : old
    guard object != old else { return }
    guard let kind = resource.configurationKind(of: object) else { return putAuxiliary(resource.record(of: object), at: key) }
    var patch: JSONValue = [:]
    for path in Self.auxiliaryPaths { patch[path: path] = object[path: path] }
    putAuxiliary(patch, at: key)
    var document = Self.configuration(of: object)
    guard document != old.map(Self.configuration) else { return }
    // Keep the stored spec on metadata-only edits, since writing the defaults would increment the generation.
    if document["spec"] == old?["spec"] { document[at: "spec"] = control.objects[key]?.json?["spec"] }
    document[at: "apiVersion"] = .string(kind.apiVersion)
    sources.append(ConfigSource(name: "", bytes: document.text))
  }

  private static func configuration(of object: JSONValue) -> JSONValue {
    auxiliaryPaths.reduce(into: object) { $0[path: $1] = nil }.withoutEmptyMetadata
  }

  mutating func putAuxiliary(_ record: JSONValue, at key: RecordKey) {
    depend(on: key)
    auxiliary.puts.append(ObjectPut(key: key, bytes: record.text))
  }

  mutating func delete(_ key: RecordKey) {
    depend(on: key)
    guard control.objects[key] != nil else { return auxiliary.deletes.append(key) }
    deletedObjects.append(ConfigChange.ObjectName(kind: key.kind, namespace: key.namespace, name: key.name))
  }

  /// Deletes the record unconditionally, even if another request changes or deletes it first.
  mutating func discardAuxiliary(_ key: RecordKey) { auxiliary.deletes.append(key) }

  func change(author: String, isDryRun: Bool) throws -> ConfigChange {
    guard auxiliary.isWithinLimits else {
      throw StatusError(
        .tooLarge,
        "a change has at most \(ControlLimits.changesMax) objects, an object at most \(ControlLimits.objectBytesMax) bytes")
    }
    var change = ConfigChange(
      deletedObjects.isEmpty ? .apply(sources, isStrict: false) : .delete(deletedObjects, heldBy: [], ignoresMissing: false),
      isDryRun: isDryRun, author: author)
    change.auxiliary = auxiliary
    return change
  }
}
