import SnapshotModel

/// Host ownership between tenants that do not trust each other: an object in one namespace must not redirect others' traffic to
/// another namespace's hosts (ISTIO-SECURITY-2026-002). The root namespace is exempt.
struct TenantRules {
  struct ForeignHost {
    let host: String
    let owner: String
    let path: FieldPath
  }

  private let domain: String
  /// The domain suffixes of services. Names under `clusterset.local` count as external until a service is exported.
  private let zones: [String]
  private let rootNamespace: String
  /// Team namespaces. Their ServiceEntries apply only within the namespace, and so claim no host.
  private let teams: Set<String>
  /// The default `exportTo` for objects that set none; empty means everyone.
  private let serviceExports: [String]
  private let ruleExports: [String]

  init(_ index: ConfigurationIndex, settings: ReferenceRules.Settings) {
    domain = settings.domain
    teams = settings.teams
    zones = [".svc.\(domain)"] + (settings.hasImports || index.count(of: .exports) > 0 ? [ExportedService.suffix] : [])
    let mesh = index.mesh
    rootNamespace = mesh?.rootNamespace ?? settings.rootNamespace
    serviceExports = mesh?.serviceExportTo ?? []
    ruleExports = mesh?.virtualServiceExportTo ?? []
  }

  /// The hosts of other namespaces that an object routes for clients outside its own namespace.
  func foreignHosts(of object: MeshObject, in index: ConfigurationIndex) -> [ForeignHost] {
    let namespace = object.key.namespace
    guard namespace != rootNamespace else { return [] }
    switch object.spec {
    case .virtualService(let rule):
      // Gateways route external traffic, by hosts that are not service names.
      let gateways = rule.gateways.map { GatewayName.resolve($0, namespace: namespace) }
      guard gateways.isEmpty || gateways.contains(GatewayName.mesh) else { return [] }
      guard reachesOthers(rule.exportTo.isEmpty ? ruleExports : rule.exportTo, namespace) else { return [] }
      return foreign(rule.hosts, namespace, index)
    case .serviceEntry(let entry):
      guard reachesOthers(entry.exportTo.isEmpty ? serviceExports : entry.exportTo, namespace) else { return [] }
      // For an external host, the older of two entries wins for other namespaces, so only service names can be hijacked.
      return foreign(entry.hosts, namespace, index).filter { serviceNamespace(in: $0.host) != nil }
    default: return []
    }
  }

  private func reachesOthers(_ exportTo: [String], _ own: String) -> Bool {
    exportTo.isEmpty || exportTo.contains { $0 != "." && $0 != "~" && $0 != own }
  }

  private func foreign(_ hosts: [String], _ namespace: String, _ index: ConfigurationIndex) -> [ForeignHost] {
    hosts.enumerated().compactMap { position, written in
      let host = HostName.resolve(written, namespace: namespace, domain: domain)
      guard let owner = owner(of: host, besides: namespace, index) else { return nil }
      return ForeignHost(host: host, owner: owner, path: (.spec / "hosts")[position])
    }
  }

  /// Returns another namespace that owns the host or, for a wildcard, any host that it covers.
  private func owner(of host: String, besides namespace: String, _ index: ConfigurationIndex) -> String? {
    if let found = serviceNamespace(in: host) { return found == namespace ? nil : found }
    let isWildcard: Bool = host.hasPrefix("*")
    // `a.a` stands for any service of any namespace.
    if isWildcard, zones.contains(where: { HostName.covers(host, "a.a\($0)") }) { return "every namespace" }
    // Any other host belongs to the namespaces whose ServiceEntries define it.
    let keys = isWildcard ? index.definitions(ofHost: host) : index.definitions(of: .host(host))
    let owners = keys.filter { key in
      guard case .serviceEntry(let entry)? = index[key]?.object.spec else { return false }
      return entry.hosts.contains { HostName.covers(host, $0.lowercased()) }
    }
    let claimants = Set(owners.map(\.namespace)).filter { $0 == namespace || !teams.contains($0) }
    // A namespace may route an exact host that it defines itself, even if others define it too.
    if !isWildcard, claimants.contains(namespace) { return nil }
    return claimants.subtracting([namespace]).min()
  }

  /// Extracts the namespace from `name.namespace.svc.domain` or `*.namespace.svc.domain`.
  private func serviceNamespace(in host: String) -> String? {
    guard let suffix = zones.first(where: host.hasSuffix) else { return nil }
    return host.dropLast(suffix.count).split(separator: ".").last.map(String.init).flatMap { $0 == "*" ? nil : $0 }
  }
}
