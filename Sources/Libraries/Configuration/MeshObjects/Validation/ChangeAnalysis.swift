import Primitives
import SnapshotModel

/// Runs the analyzers of `analyze` over the objects of a change and the objects related to them.
struct ChangeAnalysis {
  /// The kinds whose selectors are analysed here. Other rules check the selectors of the remaining kinds.
  private static let selectingKinds: Set<ObjectKind> = [.destinationRule, .sidecar, .telemetry]

  /// Nil if the change and its related objects are too many to analyze.
  private let input: AnalysisInput?
  /// The keys of the changed objects, indexed by the names that analyzers use for them.
  private let keys: [String: ObjectKey]

  /// Builds the analyzers' input from the changed objects, the stored objects related to them, the mesh-wide settings and, if
  /// a selector has changed, the workloads of the namespaces concerned.
  ///
  /// - Parameter state: the configuration with the change already applied.
  init(_ changeSet: ChangeSet, in state: ConfigurationIndex, settings: ReferenceRules.Settings) {
    let objects = changeSet.objects
    keys = Dictionary(objects.map { (Self.label($0.key), $0.key) }) { first, _ in first }
    var related: Set<ObjectKey> = []
    for object in objects where related.count + objects.count <= ConfigLimits.analyzedMax {
      related.formUnion(state.related(to: object))
    }
    var hosts = objects.reduce(into: Set<String>()) { $0.formUnion(state.hosts(of: $1)) }
    // A cross-site host name also has the ports of the local service, so include that service.
    for localHost in hosts.compactMap({ ExportedService.ownHost(of: $0, domain: settings.domain) }) {
      hosts.insert(localHost)
      related.formUnion(state.definitions(of: .host(localHost)).filter { $0.kind == .service })
    }
    // A ServiceExport and its service's routes do not reference each other, so add the routes explicitly.
    for object in objects where object.key.kind == .serviceExport {
      related.formUnion(state.definitions(of: .host("\(object.key.name).\(object.key.namespace).svc.\(settings.domain)")))
    }
    for case let (name, namespace)? in hosts.map({ MeshNames.service(ofHost: $0, domain: settings.domain) }) {
      related.formUnion(
        state.definitions(of: .host(ExportedService.host(name, in: namespace))).filter { $0.kind == .serviceExport })
    }
    related.subtract(objects.map(\.key))
    guard related.count + objects.count <= ConfigLimits.analyzedMax else {
      input = nil
      return
    }
    for key in [MeshConfiguration.key, AdoptedClasses.key, GatewayScope.key]
    where state[key] != nil && changeSet.places[key] == nil {
      related.insert(key)
    }
    var input = AnalysisInput(rootNamespace: settings.rootNamespace, domain: settings.domain)
    input.nodesOpenPorts = true
    input.isForIstio = false
    input.storedDirectory = ServiceDirectory(state, settings)
    input.gateways = settings.gateways
    for key in related.sorted() {
      if let object = state[key]?.object { input.add(ConfigSource(name: "", bytes: object.canonical)) }
    }
    for object in objects {
      guard let place = changeSet.places[object.key] else { continue }
      input.add(place.document, source: place.source, namespace: object.key.namespace)
    }
    if objects.contains(where: { Self.selectingKinds.contains($0.key.kind) }) {
      let namespaces = Set(
        objects.map(\.key.namespace) + hosts.compactMap { MeshNames.service(ofHost: $0, domain: settings.domain)?.namespace })
      for (number, workload) in (settings.gateways + (settings.workloads ?? [])).enumerated()
      where namespaces.contains(workload.namespace) {
        let labels = YAMLNode.map(workload.labels.map { ($0.key, .text($0.value)) })
        input.addPod(
          "\(workload.service)-\(number)", in: workload.namespace, .map([("metadata", .map([("labels", labels)]))]), source: "")
      }
    }
    self.input = input
  }

  /// The analyzers' new findings about the changed objects. They are only warnings, since a later change may complete this one.
  func findings(besides known: [Finding]) -> [Finding] {
    guard let input else {
      return [
        Finding(
          severity: .info, code: Finding.Code.skipped,
          reason: "it has to do with more than \(ConfigLimits.analyzedMax) objects, so that they were not analyzed together",
          hint: "mesh-node analyze looks at the whole configuration")
      ]
    }
    let analyzers = Analyzer.all.filter { $0.scope == .configuration || ($0.scope == .workloads && input.hasWorkloads) }
    return analyzers.flatMap { analyzer in
      analyzer.findings(in: input).compactMap { found -> Finding? in
        guard let key = keys[found.object], !input.suppresses(found),
          analyzer.scope == .configuration || Self.selectingKinds.contains(key.kind)
        else { return nil }
        var finding = found
        finding.object = key.description
        // Findings about workloads are only informational, since configuration is often applied before they start.
        finding.severity = min(found.severity, analyzer.scope == .workloads ? .info : .warning)
        return finding
      }
    }.removingRepeats().beyond(known)
  }

  /// Formats a key the way analyzers name objects.
  private static func label(_ key: ObjectKey) -> String {
    "\(key.kind.documentKind) " + (key.namespace.isEmpty ? key.name : "\(key.namespace)/\(key.name)")
  }
}
