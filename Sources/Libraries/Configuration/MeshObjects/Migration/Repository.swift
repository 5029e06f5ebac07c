/// The YAML documents in a user's repository. Each is decoded separately, because a repository may hold variants of one object,
/// templates and unrelated files.
struct Repository {
  struct Entry {
    let document: WrittenDocument
    let kind: String
    let group: String
    let namespace: String
    /// nil for a patch, and for a document that is no valid YAML.
    let changes: ChangeSet?
    /// Whether this is an Istio installer's `meshConfig`, converted to the ConfigMap to which the user must move it.
    var isMovedMeshConfig = false

    var object: MeshObject? { changes?.objects.first }
  }

  /// The entries of each file of each folder, in the order of the sources.
  private(set) var folders: [[[Entry]]] = []
  private(set) var gateways: [InstalledGateway] = []
  /// The file that tells istiod to match a Gateway's selector in the Gateway's namespace only.
  private(set) var gatewayScopeFile: String?

  var objects: [MeshObject] { folders.joined().joined().compactMap(\.object) }

  init(_ sources: [ConfigSource], namespace fallback: String) {
    let files = sources.map(WrittenDocument.all)
    let kustomizations = Kustomizations(Array(files.joined()))
    var folderIndices: [Substring: Int] = [:]
    for (source, documents) in zip(sources, files) {
      let namespace = kustomizations.namespace(of: source.name) ?? fallback
      let isPatch = kustomizations.isPatch(source.name)
      gateways += documents.flatMap { InstalledGateway.all(in: $0, namespace: namespace) }
      if documents.contains(where: { GatewayScope(setBy: $0.tree)?.isOwnNamespace == true }) { gatewayScopeFile = source.name }
      let folder = source.name[..<(source.name.lastIndex(of: "/") ?? source.name.startIndex)]
      let index = folderIndices[folder] ?? folders.count
      let isNewFolder: Bool = index == folders.count
      folderIndices[folder] = index
      if isNewFolder { folders.append([]) }
      folders[index].append(documents.compactMap { Self.entry($0, namespace: namespace, isPatch: isPatch) })
    }
  }

  private static func entry(_ document: WrittenDocument, namespace: String, isPatch: Bool) -> Entry? {
    guard let version = document.head("apiVersion"), let kind = document.head("kind") else { return nil }
    let moved = meshConfig(in: document.tree["spec"], of: kind).flatMap(configMap)
    let isKustomizePatch: Bool = isPatch || document.tree["$patch"].exists
    let node = isKustomizePatch ? nil : moved ?? document.tree.node
    return Entry(
      document: document, kind: kind, group: version.contains("/") ? String(version.prefix { $0 != "/" }) : "",
      namespace: document.tree["metadata"]["namespace"].text ?? namespace,
      changes: node.map { ChangeSet($0, source: document.file, defaultNamespace: namespace) }, isMovedMeshConfig: moved != nil)
  }

  private static func meshConfig(in spec: DocumentTree, of kind: String) -> YAMLNode? {
    let holders: [DocumentTree] =
      switch kind {
      case "IstioOperator": [spec, spec["values"]]
      case "HelmRelease": [spec["values"]]
      case "Application": ([spec["source"]] + spec["sources"].items).map { $0["helm"]["valuesObject"] }
      default: []
      }
    return holders.lazy.compactMap { $0["meshConfig"].node }.first
  }

  private static func configMap(of meshConfig: YAMLNode) -> YAMLNode? {
    guard case .mapping = meshConfig.value else { return nil }
    let key = MeshConfiguration.key
    return .map([
      ("apiVersion", .text("v1")), ("kind", .text("ConfigMap")),
      ("metadata", .map([("name", .text(key.name)), ("namespace", .text(key.namespace))])),
      ("data", .map([(MeshConfiguration.dataKey, .text(meshConfig.yaml))])),
    ])
  }
}
