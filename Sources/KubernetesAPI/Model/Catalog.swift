import MeshObjects

/// The resources that are served: built-in ones, and those of CustomResourceDefinitions.
struct Catalog: Sendable {
  let resources: [Resource]

  init(custom: [Resource] = []) { resources = Self.builtIn + custom }

  func resource(group: String, plural: String) -> Resource? { resources.first { $0.plural == plural && $0.group == group } }

  static let definitions = described(
    Resource("apiextensions.k8s.io", "CustomResourceDefinition", .auxiliary, isNamespaced: false, shortNames: ["crd", "crds"]))

  static let builtIn: [Resource] = (ObjectKind.allCases.map(configuration) + others).map(described) + [definitions]

  private static let others = [
    Resource("", "Event", .auxiliary, shortNames: ["ev"]),
    Resource("coordination.k8s.io", "Lease", .auxiliary),
    Resource("", "Node", .view, isNamespaced: false, shortNames: ["no"]),
    Resource("", "Pod", .view, shortNames: ["po"]),
    Resource("apps", "Deployment", .view, shortNames: ["deploy"]),
    // Always empty: Kiali's pages and `kubectl describe deployment` list them.
    Resource("apps", "ReplicaSet", .view, shortNames: ["rs"]),
    Resource("apps", "StatefulSet", .view, shortNames: ["sts"]),
    Resource("apps", "DaemonSet", .view, shortNames: ["ds"]),
    Resource("authorization.k8s.io", Review.access.rawValue, .review, isNamespaced: false),
    Resource("authorization.k8s.io", Review.rules.rawValue, .review, isNamespaced: false),
    Resource("authentication.k8s.io", Review.user.rawValue, .review, isNamespaced: false),
  ]

  private static func configuration(_ kind: ObjectKind) -> Resource {
    var resource = Resource(
      kind.group, kind.documentKind, .configuration(kind), isNamespaced: kind.isNamespaced, shortNames: kind.shortNames)
    resource.versions = kind.versions
    if kind.group == GatewayAPI.group {
      resource.categories = ["gateway-api"]
      resource.hasStatusSubresource = kind != .referenceGrant
    } else if resource.isExtension {
      resource.categories = ["istio-io", kind.group.replacing(".", with: "-")]
    } else {
      resource.versions = ["v1"]
      resource.hasStatusSubresource = kind == .ingress
    }
    return resource
  }

  private static func described(_ bare: Resource) -> Resource {
    var resource = bare
    resource.view = MeshView(of: bare)
    resource.columns = Column.builtIn(for: bare)
    resource.mergeSchema = MergeSchema(of: bare)
    resource.selectableFields = selectableFields[bare.kind] ?? []
    if ["Pod", "Service", "Deployment"].contains(bare.kind) { resource.categories = ["all"] }
    return resource
  }

  private static let selectableFields: [String: [String]] = [
    "Event": ["reason", "type", "reportingComponent"]
      + ["kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath"].map { "involvedObject.\($0)" },
    "Pod": ["spec.nodeName", "spec.serviceAccountName", "status.phase", "status.podIP"],
    "Namespace": ["status.phase"],
    "Node": ["spec.unschedulable"],
    "Secret": ["type"],
    "Service": ["spec.type", "spec.clusterIP"],
  ]
}
