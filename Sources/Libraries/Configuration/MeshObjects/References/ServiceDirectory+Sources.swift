import Primitives
import SnapshotModel

extension ServiceDirectory {
  /// Builds the directory from stored objects and registrations.
  convenience init(_ index: ConfigurationIndex, _ settings: ReferenceRules.Settings) {
    let mesh = index.mesh
    let defaults = mesh.map(Visibility.Defaults.init) ?? Visibility.Defaults()
    func objects(_ host: String) -> [StoredObject] { index.definitions(of: .host(host)).compactMap { index[$0] } }
    var search: HostSearch?
    let source = Source(
      definitions: { host in
        objects(host).compactMap { Definition(host, of: $0, settings, defaults) }
          + (settings.registeredHosts.contains(host) ? [Definition(registered: host, settings, defaults)] : [])
      },
      rules: { host in objects(host).compactMap { Rule($0, settings, defaults) } },
      hosts: { pattern in
        if search == nil { search = HostSearch(index.definedHosts + settings.registeredHosts) }
        return search?.hosts(coveredBy: pattern) ?? []
      })
    self.init(
      source, domain: settings.domain, rootNamespace: mesh?.rootNamespace ?? settings.rootNamespace, teams: settings.teams,
      defaults: defaults, discovered: index.discovered)
  }

  /// Builds the directory from the documents under analysis. Documents that fail to decode are read leniently.
  convenience init(_ input: AnalysisInput) {
    let defaults = input.exportDefaults
    let settings = GuardAnalysis.settings(of: input)
    var definitions: [String: [Definition]] = [:]
    for resource in ["Service", "ServiceEntry", "ServiceExport", "ServiceImport"].flatMap({ input.all($0) }) {
      let stored = resource.source.isEmpty ? nil : input.stored(resource)
      for lenient in Definition.all(of: resource, domain: input.domain, defaults) {
        let definition = if let stored { Definition(lenient.host, of: stored, settings, defaults) } else { Optional(lenient) }
        if let definition { definitions[lenient.host, default: []].append(definition) }
      }
    }
    var rules: [String: [Rule]] = [:]
    for resource in input.all("DestinationRule") {
      let host = HostName.resolve(resource.spec["host"].text ?? "", namespace: resource.namespace, domain: input.domain)
      rules[host, default: []].append(
        input.stored(resource).flatMap { Rule($0, settings, defaults) } ?? Rule(resource, defaults))
    }
    var search = HostSearch(Array(definitions.keys))
    let source = Source(
      definitions: { definitions[$0] ?? [] }, rules: { rules[$0] ?? [] },
      hosts: { pattern in search.hosts(coveredBy: pattern) })
    self.init(
      source, domain: input.domain, rootNamespace: input.rootNamespace, teams: settings.teams, defaults: defaults,
      discovered: input.discovered)
  }
}

extension ServiceDirectory.Definition {
  fileprivate init?(
    _ host: String, of stored: StoredObject, _ settings: ReferenceRules.Settings, _ defaults: Visibility.Defaults
  ) {
    let key = stored.key
    let teamScope = TeamScope(key.namespace, among: settings.teams, domain: settings.domain)
    switch stored.object.spec {
    case .service(let service):
      self.init(
        host: host, namespace: key.namespace, origin: .kubernetesService,
        exportTo: Visibility.of(service, stored.object, teamScope: teamScope, defaults),
        ports: service.ports.filter { !$0.isUDP }.map { Int($0.port) },
        udpPorts: service.ports.filter(\.isUDP).map { Int($0.port) }, aliasTarget: service.externalName)
    case .serviceEntry(let written):
      if teamScope?.trespasses(host) == true { return nil }
      let entry = teamScope?.confined(written) ?? written
      self.init(
        host: host, namespace: key.namespace, origin: .serviceEntry,
        exportTo: Visibility.resolve(entry.exportTo, own: key.namespace, byDefault: defaults.services),
        ports: entry.ports.filter { $0.protocol != "UDP" }.map { Int($0.number) },
        udpPorts: entry.ports.filter { $0.protocol == "UDP" }.map { Int($0.number) }, workloadSelector: entry.workloadSelector,
        resolution: entry.resolution)
    case .serviceExport:
      self.init(
        host: host, namespace: key.namespace, origin: .serviceImport,
        exportTo: Visibility.resolve([], own: key.namespace, byDefault: defaults.services))
    default: return nil
    }
    name = key.name
    created = stored.created
  }

  /// A service implied by registered workloads is visible to all. One from another site uses the default `exportTo`.
  fileprivate init(registered host: String, _ settings: ReferenceRules.Settings, _ defaults: Visibility.Defaults) {
    let isShared = host.hasSuffix(ExportedService.suffix)
    let namespace = String(host.split(separator: ".", maxSplits: 2).dropFirst().first ?? "")
    let exportTo = Visibility.resolve([], own: namespace, byDefault: isShared ? defaults.services : [])
    self.init(
      host: host, namespace: namespace, origin: isShared ? .serviceImport : .registration, exportTo: exportTo,
      ports: settings.registeredPorts[host]?.sorted().map { Int($0) })
  }

  /// The definitions in a document that may be invalid, read without decoding it: one for each host of a ServiceEntry, and
  /// otherwise one.
  fileprivate static func all(of resource: AnalyzedResource, domain: String, _ defaults: Visibility.Defaults) -> [Self] {
    let spec = resource.spec
    func ports(areUDP: Bool) -> [Int] {
      spec["ports"].items.filter { ($0["protocol"].text?.uppercased() == "UDP") == areUDP }
        .compactMap { $0["port"].number ?? $0["number"].number }
    }
    func exported(_ written: [String], _ byDefault: [String]) -> Set<String> {
      Visibility.resolve(written, own: resource.namespace, byDefault: byDefault)
    }
    // Start with the definition of a ServiceImport. The other kinds replace what differs.
    var definition = Self(
      host: ExportedService.host(resource.name, in: resource.namespace), namespace: resource.namespace, name: resource.name,
      origin: .serviceImport, exportTo: exported([], defaults.services), ports: ports(areUDP: false),
      udpPorts: ports(areUDP: true))
    switch resource.kind {
    case "ServiceEntry":
      definition.origin = .serviceEntry
      definition.exportTo = exported(spec["exportTo"].texts, defaults.services)
      definition.workloadSelector = spec["workloadSelector"].exists ? spec["workloadSelector"]["labels"].textMap : nil
      definition.resolution = ServiceEntry.Resolution(rawValue: spec["resolution"].text ?? "NONE")
      return spec["hosts"].texts.map { host in
        definition.host = host.lowercased()
        return definition
      }
    case "Service":
      // A resource without a source represents registered workloads.
      let isRegistered = resource.source.isEmpty
      definition.host = "\(resource.name).\(resource.namespace).svc.\(domain)"
      definition.origin = isRegistered ? .registration : .kubernetesService
      definition.exportTo = exported(Visibility.written(in: resource.annotations), isRegistered ? [] : defaults.services)
      if spec["type"].text == "ExternalName" {
        definition.aliasTarget = spec["externalName"].text.map(KubernetesService.canonical(externalName:))
      }
    case "ServiceExport": definition.ports = nil
    default: break
    }
    return [definition]
  }
}

extension ServiceDirectory.Rule {
  fileprivate init?(_ stored: StoredObject, _ settings: ReferenceRules.Settings, _ defaults: Visibility.Defaults) {
    guard case .destinationRule(let rule) = stored.object.spec else { return nil }
    let namespace = stored.key.namespace
    self.init(
      namespace: namespace, name: stored.key.name, created: stored.created,
      exportTo: Visibility.of(rule, in: namespace, isOfTeam: settings.teams.contains(namespace), defaults),
      selector: rule.workloadSelector, subsets: rule.subsets.map(\.name))
  }

  fileprivate init(_ resource: AnalyzedResource, _ defaults: Visibility.Defaults) {
    let selector = resource.spec["workloadSelector"]
    let exportTo = selector.exists ? ["."] : resource.spec["exportTo"].texts
    self.init(
      namespace: resource.namespace, name: resource.name,
      exportTo: Visibility.resolve(exportTo, own: resource.namespace, byDefault: defaults.destinationRules),
      selector: selector.exists ? selector["matchLabels"].textMap : nil,
      subsets: resource.spec["subsets"].items.compactMap { $0["name"].text })
  }
}
