import Consensus
import MeshObjects
import Primitives

/// Reads and checks a CustomResourceDefinition of `apiextensions.k8s.io/v1`.
struct CustomResourceDefinition {
  private let object: JSONValue

  init(_ object: JSONValue) { self.object = object }

  private var names: JSONValue { object[at: "spec", "names"] ?? [:] }
  private var group: String { object.string(at: "spec", "group") }
  private var versions: [JSONValue] { object.items(at: "spec", "versions") }
  private var storageVersions: [JSONValue] { versions.filter { $0["storage"] == true } }

  private var convertsByWebhook: Bool { object.string(at: "spec", "conversion", "strategy") == "Webhook" }

  /// A CRD for a built-in kind is stored but ignored, because charts and installation guides include it.
  var isOfBuiltInKind: Bool {
    let plural = names.string(at: "plural")
    let kind = names.string(at: "kind")
    // Of Envoy Gateway's and cert-manager's kinds only some are built in.
    let isWholeGroup = group != ObjectKind.backendTrafficPolicy.group && group != CertManager.group
    return Catalog.builtIn.contains { builtIn in
      guard builtIn.group == group else { return false }
      let claimsGroup: Bool = builtIn.isExtension && isWholeGroup
      return claimsGroup || builtIn.plural == plural || builtIn.kind == kind
    }
  }

  /// Describes the part of the CRD that this server ignores, if any.
  var limitation: String? {
    if isOfBuiltInKind { return "skipped, and kept as an inert record: the kinds of \(group) are built in" }
    guard convertsByWebhook, versions.count(where: { $0["served"] == true }) > 1 else { return nil }
    return "its conversion webhook is not called, so only the version with storage: true is served"
  }

  /// The resource that the definition describes. Its status subresource, columns and list keys come from the preferred version,
  /// which is the storage version if that is served.
  func resource(writtenAt index: LogIndex) -> Resource {
    var resource = Resource(
      group, names.string(at: "kind"), .auxiliary, isNamespaced: object.string(at: "spec", "scope") == "Namespaced",
      shortNames: names.items(at: "shortNames").compactMap(\.string))
    resource.plural = names.string(at: "plural")
    resource.singular = names["singular"]?.string ?? resource.singular
    resource.categories = names.items(at: "categories").compactMap(\.string)
    resource.definitionVersion = index
    var served = (storageVersions + versions.filter { $0["storage"] != true }).filter { $0["served"] == true }
    if convertsByWebhook { served = Array(served.prefix(1)) }
    resource.versions = served.map { $0.string(at: "name") }
    for version in served {
      resource.schemas[version.string(at: "name")] = version[at: "schema", "openAPIV3Schema"].map(CustomSchema.init)
    }
    guard let preferred = served.first else { return resource }
    resource.hasStatusSubresource = preferred[at: "subresources", "status"] != nil
    resource.columns =
      preferred["additionalPrinterColumns"]?.array?.prefix(KubernetesLimits.columnsMax).map(Column.init(printerColumn:)) ?? [
        .age
      ]
    resource.selectableFields = preferred.items(at: "selectableFields").map { String($0.string(at: "jsonPath").dropFirst()) }
    resource.schemas[resource.versions[0]]?.describeLists(in: &resource.mergeSchema)
    return resource
  }

  /// A definition is served from the moment at which it is stored.
  var status: JSONValue {
    let conditions = [("NamesAccepted", "NoConflicts"), ("Established", "InitialNamesAccepted")].map { type, reason in
      ["type": .string(type), "status": "True", "reason": .string(reason)] as JSONValue
    }
    return [
      "acceptedNames": names, "conditions": .array(conditions),
      "storedVersions": .strings(storageVersions.map { $0.string(at: "name") }),
    ]
  }

  func problems(replacing old: JSONValue?, in catalog: Catalog) -> [StatusError.Cause] {
    var causes: [StatusError.Cause] = []
    func require(_ condition: Bool, _ field: String, _ message: String) {
      if !condition { causes.append(.init(field: field, message: message)) }
    }
    let plural = names.string(at: "plural")
    let kind = names.string(at: "kind")
    require(NameForm.isSubdomain(group) && group.contains("."), "spec.group", "must be a domain such as example.com")
    require(NameForm.isLabel(plural), "spec.names.plural", "must be a lower-case DNS label")
    require(NameForm.isLabel(kind.lowercased()), "spec.names.kind", "must be a name of letters and digits")
    require(
      !catalog.resources.contains { $0.group == group && $0.kind == kind && $0.plural != plural }, "spec.names.kind",
      "another definition of this group has that kind")
    require(object.objectName.name == "\(plural).\(group)", "metadata.name", "must be PLURAL.GROUP")
    require(
      ["Namespaced", "Cluster"].contains(object.string(at: "spec", "scope")), "spec.scope", "must be Namespaced or Cluster")
    require(storageVersions.count == 1, "spec.versions", "exactly one version must have storage: true")
    require(versions.allSatisfy { NameForm.isLabel($0.string(at: "name")) }, "spec.versions", "each needs a name such as v1")
    for (index, version) in versions.enumerated() {
      require(
        version[at: "schema", "openAPIV3Schema"].map(CustomSchema.init)?.hasBoundedDefaults ?? true,
        "spec.versions[\(index)].schema",
        "its defaults expand to more than \(KubernetesLimits.defaultsMax >> 20) MiB")
      require(
        version.items(at: "additionalPrinterColumns").count <= KubernetesLimits.columnsMax,
        "spec.versions[\(index)].additionalPrinterColumns", "at most \(KubernetesLimits.columnsMax) columns")
      if !causes.isEmpty { break }
    }
    if let old {
      require(old[at: "spec", "scope"] == object[at: "spec", "scope"], "spec.scope", "is immutable")
      require(old.string(at: "spec", "names", "kind") == kind, "spec.names.kind", "is immutable")
    }
    return causes
  }
}
