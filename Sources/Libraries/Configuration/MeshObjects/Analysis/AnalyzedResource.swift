import Primitives

/// One object as an analyzer sees it: of any kind, valid or not.
final class AnalyzedResource {
  let kind: String
  let group: String
  /// The namespace from the document. Empty for cluster-scoped kinds, or if none is given.
  let namespace: String
  let name: String
  let source: String
  let root: DocumentTree
  /// The decoded form, or nil if the document is invalid. All analyzers share it.
  private(set) lazy var object: MeshObject? = {
    var decoder = DocumentDecoder(source: source, defaultNamespace: namespace, isStored: true)
    guard let node = root.node, case .object(let object) = decoder.decode(node) else { return nil }
    return object
  }()

  var spec: DocumentTree { root["spec"] }
  var status: DocumentTree { root["status"] }
  var labels: [String: String] { root["metadata"]["labels"].textMap }
  var annotations: [String: String] { root["metadata"]["annotations"].textMap }
  /// The `targetRef` and `targetRefs` of a policy.
  var targets: [DocumentTree] { [spec["targetRef"]].filter(\.exists) + spec["targetRefs"].items }
  /// `namespace/name`, or `name` without a namespace.
  var fullName: String { namespace.isEmpty ? name : "\(namespace)/\(name)" }
  /// `Kind namespace/name`
  var label: String { "\(kind) \(fullName)" }

  /// Returns nil if the document is not a Kubernetes object.
  init?(_ document: YAMLNode, source: String, namespace: String = "") {
    let root = DocumentTree(document)
    guard let kind = root["kind"].text, let version = root["apiVersion"].text, let name = root["metadata"]["name"].text
    else { return nil }
    self.kind = kind
    let parts = version.split(separator: "/", maxSplits: 1)
    group = parts.count == 2 ? String(parts[0]) : ""
    self.namespace = Self.isClusterScoped(kind) ? "" : root["metadata"]["namespace"].text ?? namespace
    self.name = name
    self.source = source
    self.root = root
  }

  /// MeshNetworks have no metadata of their own.
  convenience init?(meshNetworks node: YAMLNode, namespace: String) {
    let named = node.putting(.text("meshnetworks"), at: ["metadata", "name"]).setting("kind", to: .text("MeshNetworks"))
    self.init(named.setting("apiVersion", to: .text("v1")), source: "", namespace: namespace)
  }

  var envoyFilter: EnvoyFilter? {
    var report = Report(source: "", document: YAMLNode(.null, at: SourcePosition(line: 1, column: 1)), isStored: true)
    return spec.node.flatMap { Fields.decode($0, at: .spec, into: &report) }
  }

  private static func isClusterScoped(_ kind: String) -> Bool {
    kind == "Namespace" || kind == "Node" || kind == "GatewayClass" || kind == "IngressClass"
      || kind == "CustomResourceDefinition"
      || kind.hasSuffix("WebhookConfiguration")
  }

  /// The namespaces to which its `exportTo` or else the mesh's default exports it, or `*` alone.
  func scopes(byDefault: [String]) -> [String] {
    let exportTo = Visibility.resolve(spec["exportTo"].texts, own: namespace, byDefault: byDefault)
    return exportTo.contains("*") ? ["*"] : exportTo.sorted()
  }

  /// Whether this is a part of the control plane itself.
  var isControlPlane: Bool { labels["istio"] != nil || labels["release"] == "istio" }
}

/// The resource types that analyzers look up. The kind alone is ambiguous, as two API groups define `Gateway`.
enum AnalyzedKind: Hashable {
  case named(String)
  case istioGateway
  case kubernetesGateway

  init(_ resource: AnalyzedResource) {
    switch (resource.kind, resource.group) {
    case ("Gateway", "gateway.networking.k8s.io"): self = .kubernetesGateway
    case ("Gateway", _): self = .istioGateway
    default: self = .named(resource.kind)
    }
  }
}
