import Primitives

/// Computes the object that a create, an update or a patch leads to. Nothing is written here.
struct ObjectUpdate {
  let request: ResourceRequest
  let name: ObjectName
  /// Nil where the object is created.
  let live: APIObject?
  let newUID: JSONValue
  let now: Int64
  private(set) var warnings: [String] = []

  private static let serverMetadata = [
    "uid", "creationTimestamp", "generation", "deletionTimestamp", "deletionGracePeriodSeconds",
  ]

  private var resource: Resource { request.resource }
  private var replacesImplied: Bool { live?.isView == true && resource.view?.isImplied == true }
  private var isStored: Bool { live?.isView == false }
  private var old: JSONValue { live?.json ?? [:] }

  /// Returns the resulting object, in the form of `APIObject.json`.
  mutating func result(of body: JSONValue) throws -> JSONValue {
    try body.checkPaths()
    var object =
      if request.isApply {
        try applied(body)
      } else if request.verb == .patch {
        try updated(patched(body))
      } else {
        try updated(body)
      }
    for field in Self.serverMetadata { object[metadata: field] = old[metadata: field] }
    // Use a new UID, so that after a deletion kubectl sees the reappearing implied object as a different one.
    if live == nil || replacesImplied { object[metadata: "uid"] = newUID }
    if !isStored { object[metadata: "creationTimestamp"] = Timestamp.json(now) }
    let changesOwnStatus = !resource.separatesStatus && object["status"] != old["status"]
    // The kinds of the core group have no generation.
    let hasGeneration: Bool = !resource.group.isEmpty
    if hasGeneration, live == nil || changesOwnStatus || object.desiredState != old.desiredState {
      object[metadata: "generation"] = .integer((old[metadata: "generation"]?.unsigned ?? 0) + 1)
    }
    if resource.isDefinition { object[at: "status"] = CustomResourceDefinition(object).status }
    if resource.inertKind != nil, live == nil {
      object[at: "status"] = InertStatus.initial(of: object, kind: resource.kind, at: now)
    }
    object[annotation: MeshView.annotation] = nil
    return object.withoutEmptyMetadata
  }

  private func patched(_ patch: JSONValue) throws -> JSONValue {
    var target = old
    target[at: "apiVersion"] = .string(request.apiVersion)
    target[metadata: "resourceVersion"] = live?.version.json
    switch PatchType(rawValue: request.contentType) {
    case .json: return try JSONPatch.apply(patch, to: target)
    case .merge: return MergePatch.apply(patch, to: target)
    case .strategic where !resource.isExtension:
      return try StrategicMergePatch(schema: resource.mergeSchema).apply(patch, to: target) ?? .null
    default:
      let accepted = [PatchType.merge, .json, .apply].map(\.rawValue).joined(separator: ", ")
      throw StatusError(.unsupportedMediaType, "\(resource.qualifiedName) take \(accepted); with kubectl, add --type merge")
    }
  }

  private mutating func updated(_ body: JSONValue) throws -> JSONValue {
    let sent = try normalized(body)
    var object = request.isStatus ? old : sent
    // Use the applied spec, since kubectl's patch would keep the implied ports, containers and labels too.
    if replacesImplied, let written = sent.lastApplied?.withoutNulls, let spec = written["spec"] {
      object[at: "spec"] = spec
      if resource.view == .deployments { object[metadata: "labels"] = written[metadata: "labels"] }
    }
    if resource.separatesStatus { object[at: "status"] = (request.isStatus ? sent : old)["status"] }
    object = try conforming(object)
    var managed = managedFields(replacedBy: request.isStatus ? nil : body[metadata: "managedFields"]?.array)
    managed.recordUpdate(from: old, to: object, by: try manager())
    object[metadata: "managedFields"] = managed.json
    return object
  }

  private mutating func applied(_ body: JSONValue) throws -> JSONValue {
    guard body.items(at: "metadata", "managedFields").isEmpty else {
      throw StatusError(.badRequest, "metadata.managedFields must be left out of a server-side apply")
    }
    var sent = try normalized(body)
    if request.isStatus {
      sent = .object(sent.members?.filter { $0.key == "status" } ?? [:])
    } else if resource.separatesStatus {
      sent[at: "status"] = nil
    }
    let manager = try manager()
    var managed = managedFields(replacedBy: nil)
    var object = try managed.apply(sent, to: old, by: manager, force: request.query.flag("force")) { [request] in
      request.resource.defaulted($0, version: request.version)
    }
    // Update the last-applied annotation as Kubernetes does, so that users can return to client-side apply.
    if manager == .kubectl, object.lastApplied != nil, sent.lastApplied == nil {
      object[annotation: JSONValue.lastAppliedAnnotation] = .string(body.compactText + "\n")
    }
    object = try conforming(object)
    object[metadata: "managedFields"] = managed.json
    return object
  }

  private func manager() throws -> ManagedFields.Manager {
    let named = request.query["fieldManager"]
    guard named != nil || !request.isApply else { throw StatusError(.badRequest, "a server-side apply needs fieldManager") }
    let name = named ?? request.userAgent
    guard name.utf8.count <= KubernetesLimits.nameBytesMax else {
      throw StatusError(.badRequest, "fieldManager has at most \(KubernetesLimits.nameBytesMax) bytes")
    }
    return ManagedFields.Manager(name: name, isApply: request.isApply, isStatus: request.isStatus)
  }

  /// The fields' owners before this write. A stored object without any came through `mesh-node apply`, which then owns it all.
  private func managedFields(replacedBy sent: [JSONValue]?) -> ManagedFields {
    let items = sent ?? old[metadata: "managedFields"]?.array
    var managed = ManagedFields(items ?? [], schema: resource.mergeSchema, apiVersion: request.apiVersion, now: now)
    if items == nil, isStored { managed.recordUpdate(from: [:], to: old.removing("status"), by: .meshNode) }
    return managed
  }

  /// Checks that the body matches the object in the URL and its current version, and fills in its identifying fields.
  private func normalized(_ body: JSONValue) throws -> JSONValue {
    try body.checkPaths()
    var object = resource.schemas[request.version]?.withoutNulls(body) ?? body.withoutNulls
    for field in ["apiVersion", "kind", "metadata"] where object.members != nil {
      object[at: field] = body[field] == .null ? nil : body[field]?.withoutNulls
    }
    object = object.withoutEmptyMetadata
    guard object.members != nil, object["metadata"].map({ $0.members != nil }) ?? true else {
      throw StatusError(.badRequest, "expected an object with metadata")
    }
    if !resource.isNamespaced { object[metadata: "namespace"] = nil }
    let identity: [(ArraySlice<String>, String)] = [
      (["apiVersion"], request.apiVersion), (["kind"], resource.kind), (["metadata", "name"], name.name),
      (["metadata", "namespace"], name.namespace),
    ]
    for (path, expected) in identity where !expected.isEmpty {
      if let found = object[path: path], found != .string(expected) {
        throw StatusError(
          .badRequest, "\(path.joined(separator: ".")) is \(found.compactText), but the URL says \"\(expected)\"")
      }
      object[path: path] = .string(expected)
    }
    try live?.check(preconditions: object["metadata"] ?? [:], as: resource)
    object[metadata: "resourceVersion"] = nil
    object[metadata: "selfLink"] = nil
    return (resource.isSecret ? object.mergingStringData : object).removing("apiVersion")
  }

  /// Applies defaults, and validates a custom resource against its schema.
  private mutating func conforming(_ sent: JSONValue) throws -> JSONValue {
    guard let schema = resource.schemas[request.version] else {
      return resource.defaulted(resource.isSecret ? sent.withoutLastAppliedValues : sent, version: request.version)
    }
    guard let object = schema.defaulted(sent, room: KubernetesLimits.defaultsMax), object.depth <= KubernetesLimits.body.depth
    else {
      throw StatusError(.tooLarge, resource, name.name, "is too large or too deep with the defaults of its definition")
    }
    try object.checkPaths()
    var findings = CustomSchema.Findings()
    let typed = MergePatch.apply(["apiVersion": .string(request.apiVersion)], to: object)
    let pruned = schema.validated(typed, into: &findings).removing("apiVersion")
    let unknown = findings.unknownFields.map { "unknown field \"\($0)\"" }
    if request.query["fieldValidation"] == "Strict", !unknown.isEmpty {
      throw StatusError(.badRequest, "strict decoding error: \(unknown.joined(separator: ", "))")
    }
    if request.query["fieldValidation"] != "Ignore" { warnings += unknown }
    guard findings.causes.isEmpty else { throw StatusError.invalid(resource, name.name, findings.causes) }
    return pruned
  }
}

extension APIObject {
  /// Throws a conflict if the preconditions fail. A version from any node passes unless the object has been written since.
  ///
  /// - Parameter preconditions: may have `uid` and `resourceVersion`.
  func check(preconditions: JSONValue, as resource: Resource) throws {
    let seen = try preconditions["resourceVersion"].map { try ResourceVersion(parsing: $0.plainText).index }
    let isCurrent = seen.map { resource.view == nil ? $0 == written : $0 >= written } ?? true
    guard isCurrent, (preconditions["uid"]?.string ?? json.uid) == json.uid else {
      throw StatusError.modified(resource, name.name)
    }
  }
}

extension JSONValue {
  /// Merges `stringData` into `data`. Non-string values are left for validation to report.
  fileprivate var mergingStringData: JSONValue {
    guard let plain = self["stringData"]?.members, plain.values.allSatisfy({ $0.string != nil }) else { return self }
    var secret = removing("stringData")
    for (key, value) in plain { secret[at: "data", key] = .string(Base64.encode(Array(value.plainText.utf8))) }
    return secret
  }

  /// Strips values from the last-applied annotation, which is not encrypted. kubectl needs only the keys for removals.
  fileprivate var withoutLastAppliedValues: JSONValue {
    var secret = self
    var applied = lastApplied
    for field in ["data", "stringData"] {
      let blanked = applied?[field]?.members?.mapValues { _ in JSONValue.string("") }
      applied?[at: field] = blanked.map { .object($0) }
    }
    secret[annotation: Self.lastAppliedAnnotation] = applied.map { .string($0.compactText + "\n") }
    return secret
  }
}
