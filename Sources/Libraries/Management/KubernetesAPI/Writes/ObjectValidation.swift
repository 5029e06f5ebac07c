import MeshObjects
import Primitives

/// Checks the fields that the configuration's own validation never sees. One value of a wrong type would keep every typed client
/// from decoding the list that holds it.
struct ObjectValidation {
  private var causes: [StatusError.Cause] = []

  /// - Parameter namespace: the stored Namespace of the object, if there is one.
  static func check(
    _ object: JSONValue, replacing old: JSONValue?, as resource: Resource, in catalog: Catalog,
    namespace: @autoclosure () -> JSONValue? = nil
  ) throws {
    var validation = ObjectValidation()
    validation.checkMetadata(object, allowsAnyName: resource.inertKind == .rights)
    validation.causes += PodRules(object, as: resource).causes
    if let old { validation.checkTransition(from: old, to: object) }
    if resource.isDefinition { validation.causes += CustomResourceDefinition(object).problems(replacing: old, in: catalog) }
    if !resource.isCustom, resource.storage == .auxiliary,
      let schema = ProtobufSchemas.schema(of: resource.kind, in: resource.apiVersion("v1"))
    {
      validation.check(object.removing("kind", "metadata"), is: .message(schema), at: "")
    }
    if resource.isSecret, object["sealed"] != nil || object["data"]?.members?.values.contains("REDACTED") == true {
      validation.refuse("data", "the values were left out when this was printed; write them, in base64")
    }
    // Check only a changed spec, so that a stored object can still get a status and lose its finalizers.
    if resource.isCustom, object["spec"] != old?["spec"],
      let found = ForeignGuards.unenforced(group: resource.group, kind: resource.kind, json: object.text)
    {
      validation.refuse("kind", "\(found) [\(Finding.Code.unenforcedGuard)]")
    }
    // Cilium's policies may have `specs` instead.
    if old == nil || ["spec", "specs"].contains(where: { object[$0] != old?[$0] }),
      let dropped = resource.droppedFilter(object, in: namespace())
    {
      validation.refuse("kind", "\(dropped) [\(Finding.Code.droppedGuard)]")
    }
    if resource.isCanaries { validation.checkCanary(object, replacing: old, as: resource) }
    if resource.isEvent, resource.record(of: object)["involvedObject"] == nil {
      validation.refuse(resource.group.isEmpty ? "involvedObject" : "regarding", "required")
    }
    guard validation.causes.isEmpty else { throw StatusError.invalid(resource, object.objectName.name, validation.causes) }
  }

  private mutating func refuse(_ field: String, _ message: String) { causes.append(.init(field: field, message: message)) }

  /// - Parameter allowsAnyName: whether the name may be any path segment, such as `system:auth-delegator`, and not only a DNS name.
  private mutating func checkMetadata(_ object: JSONValue, allowsAnyName: Bool) {
    check(object["metadata"] ?? [:], is: .message(ProtobufSchemas.metadata), at: "metadata")
    let name = object.objectName
    if allowsAnyName {
      let isSegment = name.name.utf8.allSatisfy { (ASCII.space..<ASCII.delete).contains($0) && !"/%".utf8.contains($0) }
      if !isSegment || ["", ".", ".."].contains(name.name) || name.name.utf8.count > ConfigLimits.subdomainBytesMax {
        refuse("metadata.name", "use 1 to \(ConfigLimits.subdomainBytesMax) printable ASCII characters other than '/' and '%'")
      }
    } else if !NameForm.isSubdomain(name.name) {
      refuse("metadata.name", "use 1 to \(ConfigLimits.subdomainBytesMax) lower-case letters, digits, '-' and '.'")
    }
    if !name.namespace.isEmpty, !NameForm.isLabel(name.namespace) {
      refuse("metadata.namespace", "use lower-case letters, digits and '-'")
    }
    for (key, value) in object[metadata: "labels"]?.members ?? [:] {
      if let problem = NameForm.labelProblem(key: key, value: value.plainText) { refuse("metadata.labels", problem) }
    }
    for (index, owner) in object.owners.enumerated() {
      for field in ["apiVersion", "kind", "name", "uid"] where owner.string(at: field).isEmpty {
        refuse("metadata.ownerReferences[\(index)].\(field)", "required")
      }
    }
  }

  private mutating func checkCanary(_ object: JSONValue, replacing old: JSONValue?, as resource: Resource) {
    let isOwn = resource.configurationKind(of: object) != nil
    if let old, isOwn != (resource.configurationKind(of: old) != nil) {
      refuse("spec.provider", "cannot change to or from \(Canary.provider); delete the Canary first")
    } else if !isOwn, !resource.isCustom {
      refuse("spec.provider", "write \(Canary.provider), or install Flagger's CustomResourceDefinitions for another provider")
    } else if isOwn, let old, object["status"] != old["status"] {
      refuse("status", "is written by the mesh; use mesh-node rollout promote or abort")
    }
  }

  private mutating func checkTransition(from old: JSONValue, to new: JSONValue) {
    if old.isTerminating, !Set(new.finalizers).isSubset(of: old.finalizers) {
      refuse("metadata.finalizers", "no finalizer can be added to an object that is being deleted")
    }
    guard old["immutable"] == true else { return }
    for field in ["data", "binaryData", "immutable"] where old[field] != new[field] {
      refuse(field, "cannot change when immutable is set")
    }
  }

  private mutating func check(_ value: JSONValue, is type: ProtobufBody.FieldType, at path: String) {
    switch (type, value) {
    case (.message(let schema), .object(let members)):
      for (name, member) in members.sorted(by: { $0.key < $1.key }) {
        let place = path.isEmpty ? name : "\(path).\(name)"
        if let field = schema.values.first(where: { $0.name == name }) {
          check(member, is: field.type, at: place)
        } else {
          refuse(place, "unknown field")
        }
      }
    case (.map(let item), .object(let members)):
      for (name, member) in members { check(member, is: item, at: "\(path).\(name)") }
    case (.repeated(let item), .array(let items)):
      for index in items.indices { check(items[index], is: item, at: "\(path)[\(index)]") }
    case (.integer, .number(let text)), (.optionalInteger, .number(let text)):
      if Int32(text) == nil { refuse(path, "must be a whole number") }
    case (.time, .string), (.microTime, .string):
      if Timestamp.seconds(value) == nil { refuse(path, "must be a time such as 2026-01-31T12:00:00Z") }
    case (.string, .string), (.optionalString, .string), (.bool, .bool), (.json, _): break
    case (.string, _), (.optionalString, _): refuse(path, "must be a string; put it in quotes")
    default: refuse(path, "has the wrong type")
    }
  }
}
