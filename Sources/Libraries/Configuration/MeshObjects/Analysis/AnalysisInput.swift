import Primitives
import SnapshotModel

/// The objects and settings that one analysis run examines.
public struct AnalysisInput {
  /// Why a certificate in PEM cannot be used by a server now; nil when it can.
  public typealias CertificateCheck = ([UInt8]) -> String?

  private var byKind: [AnalyzedKind: [AnalyzedResource]] = [:]
  /// Each resource's position in `byKind`, keyed by `kind namespace/name`.
  private var places: [String: Int] = [:]
  private var givenMeshConfig = DocumentTree(nil)
  /// The MeshConfig stored in the mesh's own ConfigMap.
  private var keptMeshConfig = DocumentTree(nil)
  var meshConfig: DocumentTree { givenMeshConfig.node == nil ? keptMeshConfig : givenMeshConfig }
  /// The MeshNetworks configuration, if given.
  var meshNetworks = DocumentTree(nil)
  /// Whether nodes open gateway ports directly, so that a Gateway's port needs no matching Service.
  public var nodesOpenPorts = false
  /// Policies of other namespaces do not select the gateways of nodes.
  public var isolatesTenants = false
  /// Nil when only files are analysed, or if the node does not report these facts.
  public var guardFacts: LiveGuardFacts?
  /// All services in the stored configuration. Set by `apply`, which analyses only a few objects and checks routes itself.
  var storedDirectory: ServiceDirectory?
  var directory: ServiceDirectory { storedDirectory ?? ServiceDirectory(self) }
  /// An index of the objects that decode. Resources without a source file represent registered workloads and are skipped.
  var index: ConfigurationIndex {
    builtIndex ?? ConfigurationIndex(reading: configuration.filter { !$0.source.isEmpty }.compactMap(stored), domain: domain)
  }
  private var builtIndex: ConfigurationIndex?
  /// Whether to include findings that apply only to Istio's own proxies.
  public var isForIstio: Bool = true
  /// The gateway workloads, for when the input has no Pods that represent them.
  var gateways: [ReferenceRules.Settings.Workload] = []
  /// The finding codes, or `*`, that each object suppresses with Istio's `galley.istio.io/analyze-suppress` annotation.
  private var suppressed: [String: Set<String>] = [:]
  /// The namespace of the control plane and, by default, of the gateways.
  let controlNamespace: String
  /// The namespace whose policies apply to the whole mesh.
  var rootNamespace: String { meshConfig["rootNamespace"].text ?? controlNamespace }
  let domain: String
  /// The certificate problems of redacted Secrets, keyed by `namespace/name`.
  private(set) var credentialProblems: [String: String] = [:]
  let certificateProblem: CertificateCheck

  /// Namespaces of Kubernetes itself.
  private static let ignoredNamespaces: Set<String> = ["kube-system", "kube-public", "kube-node-lease", "local-path-storage"]

  public init(
    rootNamespace: String = "istio-system", domain: String = "cluster.local",
    certificateProblem: @escaping CertificateCheck = { _ in nil }
  ) {
    controlNamespace = rootNamespace
    self.domain = domain
    self.certificateProblem = certificateProblem
  }

  /// Adds the objects of a source. A later one of a kind, namespace and name takes the place of an earlier one.
  ///
  /// Nothing is validated, and documents that are not Kubernetes objects are skipped.
  ///
  /// - Parameter namespace: the namespace for objects that name none.
  public mutating func add(_ source: ConfigSource, namespace: String = "") {
    for document in YAMLParser.parse(source.bytes).documents {
      let isList = document["kind"].flatMap { DocumentTree($0).text }.map { $0.hasSuffix("List") } == true
      let documents = isList ? DocumentTree(document)["items"].items.compactMap(\.node) : [document]
      for document in documents { add(document, source: source.name, namespace: namespace) }
    }
  }

  /// Adds an object that was read already.
  mutating func add(_ document: YAMLNode, source: String, namespace: String) {
    guard let resource = AnalyzedResource(document, source: source, namespace: namespace) else { return }
    builtIndex = nil
    guard !Self.ignoredNamespaces.contains(resource.namespace) else { return }
    if let codes = Self.suppressedCodes(resource.annotations) { suppressed[resource.label] = codes }
    if resource.label == MeshConfiguration.key.description {
      let text = resource.root["data"][MeshConfiguration.dataKey].text ?? ""
      keptMeshConfig = DocumentTree(YAMLParser.parse(Array(text.utf8)).documents.first)
    }
    let kind = AnalyzedKind(resource)
    let key = "\(kind) \(resource.fullName)"
    if let place = places[key] {
      byKind[kind]?[place] = resource
      return
    }
    places[key] = byKind[kind]?.count ?? 0
    byKind[kind, default: []].append(resource)
  }

  /// Builds the index once for all analyzers.
  public mutating func buildIndex() { builtIndex = index }

  static func suppressedCodes(_ annotations: [String: String]) -> Set<String>? {
    annotations[IstioKey.suppressedCodes.name].map {
      Set($0.split(separator: ",").map { String($0.filter { $0 != " " }) })
    }
  }

  /// Whether the finding's object suppresses it by annotation.
  public func suppresses(_ finding: Finding) -> Bool {
    guard let codes = suppressed[finding.label] else { return false }
    return codes.contains(finding.code) || codes.contains("*")
  }

  /// Uses this MeshConfig (one YAML document) instead of the defaults, and of the one in the mesh's ConfigMap.
  public mutating func use(meshConfig source: ConfigSource) {
    givenMeshConfig = DocumentTree(YAMLParser.parse(source.bytes).documents.first)
  }

  public mutating func use(meshNetworks source: ConfigSource) {
    meshNetworks = DocumentTree(YAMLParser.parse(source.bytes).documents.first)
  }

  /// Sets the certificate problems of redacted Secrets, keyed by namespace and name. Unlisted Secrets count as valid.
  public mutating func use(credentialProblems problems: [String: String]) { credentialProblems = problems }

  /// Adds the ingress gateway that every mesh has by default: a workload, and its Service.
  public mutating func addDefaultIngressGateway() {
    guard meshConfig["ingressControllerMode"].text != "OFF" else { return }
    let ports = [80, 443, 31_400, 15_443].map { "{name: tcp-\($0), port: \($0), targetPort: \($0), protocol: TCP}" }
    let text = """
      {apiVersion: v1, kind: Pod, metadata: {name: \(Self.assumedGateway), namespace: \(controlNamespace), \
      labels: {istio: ingressgateway}}}
      ---
      {apiVersion: v1, kind: Service, metadata: {name: istio-ingressgateway, namespace: \(controlNamespace)}, \
      spec: {selector: {istio: ingressgateway}, ports: [\(ports.joined(separator: ", "))]}}
      """
    add(ConfigSource(name: "", bytes: Array(text.utf8)))
  }

  /// Adds a workload for each Deployment's pod template.
  public mutating func addWorkloadsOfDeployments() {
    for deployment in all("Deployment") {
      guard let template = deployment.spec["template"].node, case .mapping = template.value else { continue }
      addPod(deployment.name, in: deployment.namespace, template, source: deployment.source)
    }
  }

  /// Adds a Pod made from a pod template, with the canonical labels that Istio would give it.
  mutating func addPod(_ name: String, in namespace: String, _ template: YAMLNode, source: String) {
    let labels = DocumentTree(template)["metadata"]["labels"].textMap
    let canonical = CanonicalLabels(of: name, labels)
    let fields: [(path: ArraySlice<String>, text: String)] = [
      (["apiVersion"], "v1"), (["kind"], "Pod"), (["metadata", "name"], name), (["metadata", "namespace"], namespace),
      (["metadata", "labels", CanonicalLabels.nameKey], canonical.name),
      (["metadata", "labels", CanonicalLabels.revisionKey], canonical.revision),
    ]
    let pod: YAMLNode = fields.reduce(template) { pod, field in pod.putting(.text(field.text), at: field.path) }
    add(pod, source: source, namespace: namespace)
  }

  // MARK: Looking

  func all(_ kind: String) -> [AnalyzedResource] { byKind[.named(kind)] ?? [] }
  func all(_ kind: AnalyzedKind) -> [AnalyzedResource] { byKind[kind] ?? [] }
  /// All resources that configure the mesh, ordered by kind.
  var configuration: [AnalyzedResource] {
    let kinds = Set(ObjectKind.allCases.filter { $0 != .canary }.map(\.documentKind))
    return byKind.sorted { "\($0.key)" < "\($1.key)" }.flatMap(\.value).filter { kinds.contains($0.kind) }
  }
  var pods: [AnalyzedResource] { all("Pod") }
  /// The namespaces that have a Namespace object or contain any resource.
  var namespaces: Set<String> {
    Set(byKind.values.joined().map(\.namespace) + all("Namespace").map(\.name)).subtracting([""])
  }
  /// Whether the input has any workload other than the implicit default ingress gateway.
  public var hasWorkloads: Bool { pods.contains { !$0.source.isEmpty || $0.name != Self.assumedGateway } }
  private static let assumedGateway = "istio-ingressgateway-dummypod"

  func services(selecting labels: [String: String], in namespace: String) -> [AnalyzedResource] {
    all("Service").filter { service in
      let selector = service.spec["selector"].textMap
      return service.namespace == namespace && !selector.isEmpty && Labels.match(selector, labels)
    }
  }

  /// The object that `name`, or `namespace/name`, means from within a namespace.
  func find(_ kind: AnalyzedKind, _ name: String, from namespace: String) -> AnalyzedResource? {
    let full = name.utf8.contains(ASCII.slash) || namespace.isEmpty ? name : "\(namespace)/\(name)"
    return places["\(kind) \(full)"].flatMap { byKind[kind]?[$0] }
  }

  func find(_ key: ObjectKey) -> AnalyzedResource? {
    let gateways: [ObjectKind: AnalyzedKind] = [.gateway: .istioGateway, .kubernetesGateway: .kubernetesGateway]
    return find(gateways[key.kind] ?? .named(key.kind.documentKind), key.name, from: key.namespace)
  }

  /// - Parameter name: the Gateway's name in the form that `GatewayName.resolve` returns.
  func gateway(_ kind: AnalyzedKind, named name: String) -> AnalyzedResource? {
    GatewayName.keys(of: name).first.flatMap { find(kind, $0.name, from: $0.namespace) }
  }

  /// The object with its age, or nil if it does not decode. An object that is not stored yet is the youngest.
  func stored(_ resource: AnalyzedResource) -> StoredObject? {
    resource.object.map { StoredObject($0, created: guardFacts?.created[$0.key.description] ?? .max) }
  }

  var discovered: DiscoveredNamespaces {
    var report = Report(source: "", document: YAMLNode(.null, at: SourcePosition(line: 1, column: 1)))
    let written = meshConfig["discoverySelectors"].items + meshConfig["discovery_selectors"].items
    var namespaces = DiscoveredNamespaces(written.compactMap(\.node).compactMap { Fields.decode($0, at: .root, into: &report) })
    for namespace in all("Namespace") { _ = namespaces.use(namespace.labels, of: namespace.name) }
    return namespaces
  }

  /// The mesh's `default…ExportTo`.
  var exportDefaults: Visibility.Defaults {
    func written(_ name: String, _ snakeCase: String) -> [String] { meshConfig[name].texts + meshConfig[snakeCase].texts }
    var defaults = Visibility.Defaults()
    defaults.services = written("defaultServiceExportTo", "default_service_export_to")
    defaults.virtualServices = written("defaultVirtualServiceExportTo", "default_virtual_service_export_to")
    defaults.destinationRules = written("defaultDestinationRuleExportTo", "default_destination_rule_export_to")
    return defaults
  }

  func find(_ kind: String, _ name: String, from namespace: String) -> AnalyzedResource? {
    find(.named(kind), name, from: namespace)
  }
}
