import MeshObjects

/// The resources that are served: built-in ones, and those of CustomResourceDefinitions.
struct Catalog: Sendable {
  let resources: [Resource]

  init(custom: [Resource] = []) {
    resources = Self.builtIn + custom + (custom.contains(where: \.isCanaries) ? [] : [Self.canaries])
  }

  func resource(group: String, plural: String) -> Resource? { resources.first { $0.plural == plural && $0.group == group } }

  static let definitions = described(
    Resource("apiextensions.k8s.io", "CustomResourceDefinition", .auxiliary, isNamespaced: false, shortNames: ["crd", "crds"]))

  static let builtIn: [Resource] =
    (ObjectKind.allCases.filter { $0 != .canary }.map(configuration) + others + InertKind.resources).map(described)
    + [definitions]

  /// The built-in Canary resource, used until Flagger's CRD is installed. Either way, the mesh's Canaries are configuration
  /// objects.
  private static let canaries: Resource = {
    var resource = Resource(ObjectKind.canary.group, ObjectKind.canary.documentKind, .auxiliary)
    resource.versions = ObjectKind.canary.versions
    resource.hasStatusSubresource = true
    resource.columns = [Column("Status", ".status.phase"), Column("Weight", ".status.canaryWeight"), .age]
    return resource
  }()

  private static let others = [
    Resource("", "Event", .auxiliary, shortNames: ["ev"]),
    events,
    Resource("coordination.k8s.io", "Lease", .auxiliary),
    Resource("", "Node", .view, isNamespaced: false, shortNames: ["no"]),
    Resource("authorization.k8s.io", Review.access.rawValue, .review, isNamespaced: false),
    Resource("authorization.k8s.io", Review.rules.rawValue, .review, isNamespaced: false),
    Resource("authentication.k8s.io", Review.user.rawValue, .review, isNamespaced: false),
  ]

  private static var events: Resource {
    var resource = Resource("events.k8s.io", "Event", .auxiliary)
    resource.coreFields = [
      "regarding": "involvedObject", "note": "message", "reportingController": "reportingComponent",
      "deprecatedSource": "source", "deprecatedFirstTimestamp": "firstTimestamp", "deprecatedLastTimestamp": "lastTimestamp",
      "deprecatedCount": "count",
    ]
    return resource
  }

  private static func configuration(_ kind: ObjectKind) -> Resource {
    var resource = Resource(
      kind.group, kind.documentKind, .configuration(kind), isNamespaced: kind.isNamespaced, shortNames: kind.shortNames)
    resource.versions = kind.versions
    if GatewayAPI.Status.groups.contains(kind.group) {
      resource.categories = [kind.group == GatewayAPI.group ? "gateway-api" : "envoy-gateway"]
      resource.hasStatusSubresource = kind != .referenceGrant
    } else if kind.group == CertManager.group {
      resource.categories = ["cert-manager"]
      resource.hasStatusSubresource = true
    } else if resource.isExtension {
      resource.categories = ["istio-io", kind.group.replacing(".", with: "-")]
      resource.hasStatusSubresource = true
    } else {
      resource.hasStatusSubresource = kind == .ingress || kind == .service
    }
    return resource
  }

  private static func described(_ bare: Resource) -> Resource {
    var resource = bare
    resource.view = MeshView(of: bare)
    resource.columns = Column.builtIn(for: bare)
    resource.mergeSchema = MergeSchema(of: bare)
    resource.selectableFields = selectableFields[bare.qualifiedName] ?? []
    if bare.configurationKind == .service { resource.categories = ["all"] }
    return resource
  }

  private static let referenceFields = ["kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath"]
  private static let selectableFields: [String: [String]] = [
    "events": ["reason", "type", "reportingComponent"] + referenceFields.map { "involvedObject.\($0)" },
    "events.events.k8s.io": ["reason", "type", "reportingController"] + referenceFields.map { "regarding.\($0)" },
    "pods": ["spec.nodeName", "spec.serviceAccountName", "status.phase", "status.podIP"],
    "namespaces": ["status.phase"],
    "nodes": ["spec.unschedulable"],
    "secrets": ["type"],
    "services": ["spec.type", "spec.clusterIP"],
  ]
}
