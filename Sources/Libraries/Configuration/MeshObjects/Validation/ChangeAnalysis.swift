import Primitives
import SnapshotModel

/// What `analyze` knows of the objects of a change: its own analyzers, over these objects and those that they have to do with.
struct ChangeAnalysis {
  private let input: AnalysisInput?
  /// The change's objects, as analyzers name them.
  private let keys: [String: ObjectKey]

  /// - Parameter state: with the change.
  init(_ changeSet: ChangeSet, in state: ConfigurationIndex, settings: ReferenceRules.Settings) {
    let objects = changeSet.objects
    keys = Dictionary(objects.map { (Self.label($0.key), $0.key) }) { first, _ in first }
    var related: Set<ObjectKey> = []
    for object in objects where related.count + objects.count <= ConfigLimits.analyzedMax {
      related.formUnion(state.related(to: object))
    }
    var hosts = objects.reduce(into: Set<String>()) { $0.formUnion(state.hosts(of: $1)) }
    // A shared name also has the ports of this site's service.
    for own in hosts.compactMap({ ExportedService.ownHost(of: $0, domain: settings.domain) }) {
      hosts.insert(own)
      related.formUnion(state.definitions(of: .host(own)).filter { $0.kind == .service })
    }
    // An export and the routes of its service do not name each other.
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
    input.storedDirectory = ServiceDirectory(state, settings)
    input.gateways = settings.gateways
    // Where an object defines the service as well, its ports count.
    let registered = hosts.filter { host in
      settings.registeredHosts.contains(host)
        && !state.definitions(of: .host(host)).contains { $0.kind == .service || $0.kind == .serviceEntry }
    }.sorted()
    for host in registered { input.add(Self.service(host, settings.registeredPorts[host] ?? [])) }
    for key in related.sorted() {
      if let object = state[key]?.object { input.add(ConfigSource(name: "", bytes: object.canonical)) }
    }
    for object in objects {
      guard let place = changeSet.places[object.key] else { continue }
      input.add(place.document, source: place.source, namespace: object.key.namespace)
    }
    self.input = input
  }

  /// What analyzers say of the change's own objects and nobody has said yet, as warnings: the change may be half of what is to come.
  func findings(besides known: [Finding]) -> [Finding] {
    guard let input else {
      return [
        Finding(
          severity: .info, code: Finding.Code.skipped,
          reason: "it has to do with more than \(ConfigLimits.analyzedMax) objects, so that they were not analyzed together",
          hint: "mesh-node analyze looks at the whole configuration")
      ]
    }
    var seen = Set(known.map(Place.init))
    let lost = Set(known.filter { $0.path.name == "host" }.map(Surroundings.init))
    return Analyzer.all.filter { $0.scope == .configuration }.flatMap { $0.findings(in: input) }.compactMap { finding in
      guard let key = keys[finding.object], !input.suppresses(finding) else { return nil }
      var finding = finding
      finding.object = key.description
      finding.severity = min(finding.severity, .warning)
      // Of a host that nobody knows there is no more to say.
      if lost.contains(Surroundings(finding)) { return nil }
      return seen.insert(Place(finding)).inserted ? finding : nil
    }
  }

  private struct Place: Hashable {
    let code: String
    let object: String
    let path: FieldPath

    init(_ finding: Finding) {
      // Istio has a code of its own for the settings of a single port.
      code =
        finding.code == FindingCode.noVerificationAtPort.rawValue ? Finding.Code.noVerificationAtDestination : finding.code
      object = finding.object
      path = finding.path
    }
  }

  /// The mapping of an object that a finding's field stands in.
  private struct Surroundings: Hashable {
    let object: String
    let path: FieldPath

    init(_ finding: Finding) {
      object = finding.object
      path = finding.path.enclosing
    }
  }

  /// As analyzers name objects.
  private static func label(_ key: ObjectKey) -> String {
    "\(key.kind.documentKind) " + (key.namespace.isEmpty ? key.name : "\(key.namespace)/\(key.name)")
  }

  /// The Service that a registration implies.
  private static func service(_ host: String, _ ports: Set<UInt16>) -> ConfigSource {
    let labels = host.split(separator: ".", maxSplits: 2)
    let name = labels.first ?? ""
    let namespace = labels.dropFirst().first ?? ""
    let items = ports.sorted().map { "{port: \($0)}" }.joined(separator: ", ")
    let type: String =
      host.hasSuffix(ExportedService.suffix) ? "\(ServiceExport.group)/v1beta1, kind: ServiceImport" : "v1, kind: Service"
    let text = "{apiVersion: \(type), metadata: {name: '\(name)', namespace: '\(namespace)'}, spec: {ports: [\(items)]}}"
    return ConfigSource(name: "", bytes: Array(text.utf8))
  }
}
