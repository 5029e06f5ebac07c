import Consensus
import MeshObjects
import Primitives

enum Verb: String, CaseIterable {
  case get, list, watch, create, update, patch, delete
  case deleteCollection = "deletecollection"

  static let reading: [Verb] = [.get, .list, .watch]
}

/// One kind of object that the API serves.
struct Resource: Sendable {
  enum Storage: Equatable {
    /// Objects of the mesh's configuration, each with an auxiliary record for its Kubernetes metadata.
    case configuration(ObjectKind)
    case auxiliary
    /// Objects of a kind that the mesh stores, as auxiliary records, but does not act on.
    case inert(InertKind)
    /// Read only, and computed from the mesh's state.
    case view
    /// A query such as an access review, which is created but never stored.
    case review
  }

  let group: String
  let kind: String
  let storage: Storage
  var plural: String
  var singular: String
  /// The served versions, the preferred one first. All have the same fields.
  var versions = ["v1"]
  var isNamespaced: Bool
  var shortNames: [String]
  var categories: [String] = []
  var hasStatusSubresource = false
  /// Objects or fields that each node computes for itself.
  var view: MeshView?
  var columns = [Column.age]
  /// For field selectors, besides name and namespace.
  var selectableFields: [String] = []
  var mergeSchema = MergeSchema()
  /// A custom resource's schemas, by version.
  var schemas: [String: CustomSchema] = [:]
  /// The entry that last wrote a custom resource's definition.
  var definitionVersion: LogIndex?
  /// If the resource is an alias of a core group kind, maps its top-level fields to their core names.
  var coreFields: [String: String] = [:]

  init(_ group: String, _ kind: String, _ storage: Storage, isNamespaced: Bool = true, shortNames: [String] = []) {
    self.group = group
    self.kind = kind
    self.storage = storage
    self.isNamespaced = isNamespaced
    self.shortNames = shortNames
    singular = kind.lowercased()
    plural = ObjectKind.plural(of: singular)
  }

  var qualifiedName: String { group.isEmpty ? plural : "\(plural).\(group)" }
  var configurationKind: ObjectKind? { if case .configuration(let kind) = storage { kind } else { nil } }
  /// Flagger's Canaries are stored as auxiliary records, and the mesh's own as configuration objects.
  var isCanaries: Bool { kind == ObjectKind.canary.documentKind && group == ObjectKind.canary.group }
  func configurationKind(of object: JSONValue) -> ObjectKind? {
    isCanaries && object.string(at: "spec", "provider") == Canary.provider ? .canary : configurationKind
  }
  var inertKind: InertKind? { if case .inert(let kind) = storage { kind } else { nil } }
  var isCustom: Bool { definitionVersion != nil }
  /// Whether a write of the object leaves its status as it is.
  var separatesStatus: Bool { hasStatusSubresource || !isCustom }
  var isSecret: Bool { configurationKind == .secret }
  var isDefinition: Bool { view == .definitions }
  var isEvent: Bool { !isCustom && kind == "Event" }
  /// Whether a real Kubernetes cluster would provide this kind through a CustomResourceDefinition.
  var isExtension: Bool {
    isCustom || group.hasSuffix(".istio.io") || GatewayAPI.Status.groups.contains(group) || group == CertManager.group
  }

  var verbs: [Verb] {
    switch storage {
    case .configuration(.namespace): Verb.allCases.filter { $0 != .deleteCollection }
    case .configuration, .auxiliary, .inert: Verb.allCases
    case .view: Verb.reading
    case .review: [.create]
    }
  }
  static let statusVerbs: [Verb] = [.get, .update, .patch]

  func apiVersion(_ version: String) -> String { group.isEmpty ? version : "\(group)/\(version)" }

  func groupVersionKind(_ version: String) -> JSONValue {
    ["group": .string(group), "version": .string(version), "kind": .string(kind)]
  }

  func key(_ name: ObjectName) -> RecordKey {
    RecordKey(group: recordGroup, kind: recordKind, namespace: name.namespace, name: name.name)
  }

  func owns(_ key: RecordKey) -> Bool { key.kind == recordKind && key.group == recordGroup }

  private var recordKind: String { configurationKind?.rawValue ?? kind }
  private var recordGroup: String { coreFields.isEmpty ? group : "" }

  func record(of object: JSONValue) -> JSONValue { coreFields.reduce(object) { $0.renaming($1.key, to: $1.value) } }
  func object(of record: JSONValue) -> JSONValue { coreFields.reduce(record) { $0.renaming($1.value, to: $1.key) } }
}

extension RecordKey {
  var objectName: ObjectName { ObjectName(namespace: namespace, name: name) }
}
