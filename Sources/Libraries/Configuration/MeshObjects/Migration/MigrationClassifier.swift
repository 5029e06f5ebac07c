import SnapshotModel

/// Classifies each document in a repository by how this mesh would treat it.
///
/// The outcome `.notIstios` ("not Istio's") is for a document that Istio would not serve either.
struct MigrationClassifier {
  private typealias Outcome = MigrationVerdict.Outcome

  private(set) var steps = MigrationSteps()
  private(set) var warnings = 0
  private var index: ConfigurationIndex
  private let settings: ReferenceRules.Settings
  private let installed: [InstalledGateway]
  private let gatewayScopeFile: String?

  private static let meshGroups = Set(ObjectKind.allCases.map(\.group)).filter {
    $0.hasSuffix("istio.io") || $0 == GatewayAPI.group
  }

  init(_ repository: Repository, settings: ReferenceRules.Settings) {
    index = ConfigurationIndex(repository.objects.map { StoredObject($0, created: 0) }, domain: settings.domain)
    self.settings = settings
    installed = repository.gateways
    gatewayScopeFile = repository.gatewayScopeFile
  }

  /// Classifies the documents of one folder, which are given file by file. Where an object has several variants, references
  /// resolve to the variant in the same file, or else to the one in the same folder.
  mutating func objects(of folder: [[Repository.Entry]], _ furtherChecks: (MeshObject) -> [Finding]) -> [MigrationVerdict
    .Object]
  {
    prefer(Array(folder.joined()))
    return folder.flatMap { file in
      prefer(file)
      let attachments = file.contains { $0.group == GatewayAPI.group } ? GatewayAttachments(index) : nil
      return file.compactMap { object(of: $0, attachments, furtherChecks) }
    }
  }

  /// Puts the entries' objects into the index, in place of other variants with the same keys.
  private mutating func prefer(_ entries: [Repository.Entry]) {
    for object in entries.compactMap(\.object) where index[object.key]?.object != object {
      index.put(StoredObject(object, created: 0))
    }
  }

  /// Returns the verdict on one document, or nil for a document that is not the mesh's and has nothing to report.
  private mutating func object(
    of entry: Repository.Entry, _ attachments: GatewayAttachments?, _ furtherChecks: (MeshObject) -> [Finding]
  ) -> MigrationVerdict.Object? {
    let isOfMesh =
      Self.meshGroups.contains(entry.group) || entry.kind == "Ingress" || entry.isMovedMeshConfig
      || entry.object?.key == MeshConfiguration.key
    let (outcome, findings) = judge(entry, isOfMesh: isOfMesh, attachments, furtherChecks)
    guard isOfMesh || (outcome != .inForce && outcome != .notRendered) else { return nil }
    let document = entry.document
    let start = document.offset + (document.tree.node?.position.line ?? 1)
    let causes = findings.map { finding in
      MigrationVerdict.Cause(
        code: finding.code, line: finding.line == 0 || entry.isMovedMeshConfig ? start : document.offset + finding.line,
        path: finding.path.description, message: finding.reason + (finding.hint.map { "; \($0)" } ?? ""))
    }
    let name = document.tree["metadata"]["name"].text.map {
      entry.object?.key.namespace == "" ? $0 : "\(entry.namespace)/\($0)"
    }
    return MigrationVerdict.Object(
      kind: entry.object?.key.kind == .kubernetesGateway ? ObjectKind.kubernetesGateway.rawValue : entry.kind, name: name ?? "",
      file: document.file, line: start, outcome: outcome, causes: causes)
  }

  /// Returns a document's outcome and the findings that explain it. Also counts its warnings and notes its migration steps.
  private mutating func judge(
    _ entry: Repository.Entry, isOfMesh: Bool, _ attachments: GatewayAttachments?, _ furtherChecks: (MeshObject) -> [Finding]
  ) -> (Outcome, [Finding]) {
    if case .failure(let error) = entry.document.content {
      return refusal(
        [Finding(severity: .error, code: Finding.Code.schema, position: error.position, reason: error.reason)], of: entry)
    }
    guard let changes = entry.changes else { return unrendered("a patch of kustomize", hint: "kustomize build") }
    guard let object = entry.object else {
      return judgeWithoutObject(entry, changes)
    }
    if let reason = whyIstioIgnores(object, attachments) { return (.notIstios, [Self.remark(reason)]) }
    let findings: [Finding] = isOfMesh ? validateAsNew(object, changes) : changes.findings
    let further = furtherChecks(object) + (attachments?.findings(of: object) ?? [])
    let errors = (findings + further).filter { $0.severity == .error }
    if !errors.isEmpty { return refusal(errors, of: entry) }
    guard isOfMesh else { return (.inForce, []) }
    noteSteps(for: object, of: entry)
    for finding in findings where finding.code == Finding.Code.uninjectedNamespace {
      steps.note("\(object.key): \(finding.reason); \(finding.hint ?? "")", command: nil)
    }
    // A warning that shows no difference from Istio would apply there too, and is only counted.
    warnings += findings.count { $0.severity == .warning && !$0.hasCodeOfDifference }
    let causes: [Finding] = findings.filter { $0.showsDifferenceFromIstio(in: object) } + further
    if causes.isEmpty { return (.inForce, causes) }
    return (object.isIdle(by: causes) ? .withoutEffect : .partly, causes)
  }

  /// Judges a document that yields no object, because it was either refused or skipped for its kind.
  private func judgeWithoutObject(_ entry: Repository.Entry, _ changes: ChangeSet) -> (Outcome, [Finding]) {
    let errors = changes.findings.filter { $0.severity == .error }
    let isRefused: Bool = changes.skipped.isEmpty
    if isRefused { return refusal(errors, of: entry) }
    // An IstioOperator is skipped too, but Istio's installer reads it.
    let isKindUnknownToIstio: Bool = entry.group.hasSuffix("istio.io") && entry.kind != "IstioOperator"
    if isKindUnknownToIstio, errors.isEmpty {
      return (.notIstios, [Self.remark("today's Istio has no \(entry.kind.prefix(80)) either; apply skips it")])
    }
    let warningsOrErrors = changes.findings.filter { $0.severity > .info }
    if warningsOrErrors.isEmpty { return (.inForce, warningsOrErrors) }
    return (entry.group.hasPrefix("gateway.networking.") ? .withoutEffect : .notIstios, warningsOrErrors)
  }

  /// Why Istio would not serve the object either; nil if it would.
  private func whyIstioIgnores(_ object: MeshObject, _ attachments: GatewayAttachments?) -> String? {
    if let name = otherClass(of: object, attachments) {
      return "of the class '\(name.prefix(80))', which another controller serves; --adopt treats it as the mesh's own"
    }
    if case .ingress(let ingress) = object.spec, ingress.className == nil {
      return "an Ingress without a class, which Istio leaves alone; write ingressClassName: istio"
    }
    return object.isIstiosOwnFilter ? "a filter that an earlier Istio has installed for its own telemetry" : nil
  }

  /// Validates the object as a new one, because `apply` tolerates errors in stored ones. It is in the index again afterwards.
  private mutating func validateAsNew(_ object: MeshObject, _ changes: ChangeSet) -> [Finding] {
    index.remove(object.key)
    var findings = Plan(applying: changes, to: &index, settings: settings).findings
    // Drop findings about other routes, which are reported when those routes are classified.
    let routeCodes = [Finding.Code.referenceNotFound, Code.portSelectorRequired, Code.notEnforced, Code.hostNotInGateway]
    findings.removeAll { routeCodes.contains($0.code) && $0.object != object.key.description }
    index.put(StoredObject(object, created: 0))
    return findings
  }

  /// Counts the document as refused, unless every error is on a line with a placeholder, which marks an unrendered template.
  private func refusal(_ errors: [Finding], of entry: Repository.Entry) -> (Outcome, [Finding]) {
    guard !entry.isMovedMeshConfig, errors.allSatisfy({ entry.document.hasPlaceholder(at: $0.line) }) else {
      return (.refused, errors)
    }
    return unrendered("a template", hint: "helm template, or envsubst")
  }

  private func unrendered(_ form: String, hint: String) -> (Outcome, [Finding]) {
    (.notRendered, [Self.remark("\(form); analyze the output of \(hint)")])
  }

  private static func remark(_ reason: String) -> Finding {
    Finding(severity: .info, code: Finding.Code.skipped, reason: reason)
  }

  private func otherClass(of object: MeshObject, _ attachments: GatewayAttachments?) -> String? {
    object.key.kind == .ingress ? object.foreignClass { index[$0]?.object } : attachments?.otherClass(of: object)
  }

  // MARK: Steps

  /// If the files contain no Gateway, it is unknown which installed gateways are used, so all of them are included.
  mutating func noteGatewaysOfInstallation() {
    guard index.all(.gateway).isEmpty else { return }
    for installedGateway in installed {
      let definition = installedGateway.definition(for: [:])
      steps.note(
        "run the gateway \(definition.key) that \(installedGateway.file) installs", definition,
        opening: definition.ports.map(\.port))
    }
  }

  /// Notes what the user must do for this object besides applying it, such as running a gateway for it.
  private mutating func noteSteps(for object: MeshObject, of entry: Repository.Entry) {
    let key = object.key
    switch object.spec {
    case .gateway(let gateway):
      let labels = GatewayAnalysis.text(gateway.selector)
      let ports = gateway.servers.filter { $0.bind == nil }.map(\.port)
      var selected = installed.filter { Labels.match(gateway.selector, $0.labels) }
      if let file = gatewayScopeFile {
        selected.removeAll { $0.namespace != key.namespace }
        steps.note(
          "apply \(file), too: its \(GatewayScope.variable) keeps each Gateway to its own namespace", command: nil)
      }
      // Deduplicate, because overlays install variants of the same gateway.
      var seen: Set<String> = []
      for installedGateway in selected {
        let definition = installedGateway.definition(for: gateway.selector)
        guard seen.insert(definition.key).inserted else { continue }
        steps.note("run the gateway \(definition.key) that \(installedGateway.file) installs", definition, opening: ports)
      }
      guard selected.isEmpty else { return }
      let scope = gatewayScopeFile == nil ? GatewayScope(index) : GatewayScope(value: "true")
      let defaultGateway = GatewayDefinition.nodeDefault
      if scope.selects(gateway, key, namespace: defaultGateway.namespace, labels: defaultGateway.labels) {
        steps.noteDefaultGateway(opening: ports)
      } else {
        let definition = MissingGateway.definition(for: gateway, key, scope, index)
        steps.note("run a gateway \(labels), which none of these files installs", definition, opening: ports)
      }
    case .kubernetesGateway(let gateway) where !object.isWaypoint:
      let placement = GatewayAPI.Placement(gateway, key, in: index)
      let definition = placement.definition(for: gateway.listeners)
      for path in placement.infrastructure.mountPaths {
        steps.note("put the files that the Gateway \(key.namespace)/\(key.name) mounts at \(path) on its hosts", command: nil)
      }
      steps.note(
        "run a gateway for the Gateway \(key.namespace)/\(key.name)", definition, opening: gateway.listeners.map(\.port))
    case .envoyFilter(let filter): noteTargetPorts(of: filter, key)
    case .workloadGroup:
      steps.note("register the workloads of the \(key)", command: "mesh-node run --group \(key.name) -n \(key.namespace) ...")
    case .configMap:
      if entry.isMovedMeshConfig {
        steps.note("move meshConfig of the \(entry.kind) to data.mesh of the \(MeshConfiguration.key)", command: nil)
      }
      if let domain = MeshConfiguration.of(object)?.trustDomain, domain != "cluster.local" {
        steps.note("set \"trustDomain\": \"\(domain.prefix(253))\" in the cluster file", command: nil)
      }
    default: break
    }
  }

  /// Istio's installer maps a gateway's ports 80 and 443 to different target ports, and patches refer to those.
  private mutating func noteTargetPorts(of filter: EnvoyFilter, _ key: ObjectKey) {
    let matches = filter.patches.filter { !$0.effects.isEmpty && $0.match.context == .gateway }.map(\.match)
    let named = matches.flatMap { MatchedSettings([], where: $0).namedPorts }
    for (port, target) in [(80, UInt16(8080)), (443, 8443)] where named.contains(target) {
      let isOpenedByGateway = index.all.contains { stored in
        if case .gateway(let gateway) = stored.object.spec { gateway.servers.contains { $0.port == target } } else { false }
      }
      guard !isOpenedByGateway else { continue }
      steps.note(
        "the \(key) holds only where port \(target) is open: add its gateway with --port \(port):\(target), "
          + "or write \(port) in its match", command: nil)
    }
  }
}

extension Finding {
  fileprivate var isOfWholeObject: Bool { code == Code.notEnforced && ["kind", "metadata"].contains(path.description) }

  fileprivate var hasCodeOfDifference: Bool { [Code.notEnforced, Code.differentProxy, Code.droppedGuard].contains(code) }

  /// Whether the finding means that the object has another effect here than in Istio.
  fileprivate func showsDifferenceFromIstio(in object: MeshObject) -> Bool {
    // A mere list of unread labels and annotations says nothing about the object's effect.
    guard hasCodeOfDifference, !listsUnreadKeys else { return false }
    // A WorkloadGroup does nothing by itself, but takes effect with `run --group`, which is noted as a step.
    if case .workloadGroup = object.spec, isOfWholeObject { return false }
    // In the mesh's settings, only what deserves a warning counts as a difference.
    return severity > .info || object.key != MeshConfiguration.key
  }
}

extension MeshObject {
  /// Whether Istio installed this EnvoyFilter, such as `tcp-stats-filter-1.15`. Current Istio and this proxy build these in.
  fileprivate var isIstiosOwnFilter: Bool {
    guard case .envoyFilter(let filter) = spec else { return false }
    // Such a filter asks for the proxy version of its Istio. `mismatch` is set if no proxy of this mesh meets a patch's
    // conditions.
    let isOnlyForOtherProxies: Bool = filter.patches.allSatisfy { $0.proxy?.mismatch != nil }
    guard isOnlyForOtherProxies else { return false }
    return ["stats-filter-1.", "metadata-exchange-1."].contains { key.name.trimmingPrefix("tcp-").hasPrefix($0) }
  }

  /// Whether the findings show that no part of the object takes effect.
  fileprivate func isIdle(by causes: [Finding]) -> Bool {
    if causes.contains(where: \.isOfWholeObject) { return true }
    switch spec {
    case .envoyFilter(let filter):
      return filter.patches.indices.allSatisfy { patch in causes.contains { $0.path == (.spec / "configPatches")[patch] } }
    default: return false
    }
  }
}
