import SnapshotModel

/// Whose a host is, where namespaces belong to tenants that do not trust each other: who writes an object in one of them must not
/// direct what others send to another's hosts (ISTIO-SECURITY-2026-002). The root namespace is the mesh's own and may.
struct TenantRules {
  struct ForeignHost {
    let host: String
    let owner: String
    let path: FieldPath
  }

  private let domain: String
  /// The names of services end in these. Until anything is shared, a name below `clusterset.local` is one outside the mesh.
  private let zones: [String]
  private let rootNamespace: String
  /// Their ServiceEntries hold for themselves alone, and so claim no host.
  private let teams: Set<String>
  /// Who sees what says nothing of it itself; empty: everyone.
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

  /// Hosts of other namespaces that an object directs for others than its own namespace's clients.
  func foreignHosts(of object: MeshObject, in index: ConfigurationIndex) -> [ForeignHost] {
    let namespace = object.key.namespace
    guard namespace != rootNamespace else { return [] }
    switch object.spec {
    case .virtualService(let rule):
      // Gateways route what comes from outside, by hosts that are nobody's service.
      let gateways = rule.gateways.map { GatewayName.resolve($0, namespace: namespace) }
      guard gateways.isEmpty || gateways.contains(GatewayName.mesh) else { return [] }
      guard reachesOthers(rule.exportTo.isEmpty ? ruleExports : rule.exportTo, namespace) else { return [] }
      return foreign(rule.hosts, namespace, index)
    case .serviceEntry(let entry):
      guard reachesOthers(entry.exportTo.isEmpty ? serviceExports : entry.exportTo, namespace) else { return [] }
      // Of two entries for a host outside the mesh the older one counts for others: only names of services are at stake.
      return foreign(entry.hosts, namespace, index).filter { service(in: $0.host) != nil }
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

  /// The namespace, other than this one, that a host, or one that a wildcard covers, belongs to.
  private func owner(of host: String, besides namespace: String, _ index: ConfigurationIndex) -> String? {
    if let found = service(in: host) { return found == namespace ? nil : found }
    if host.hasPrefix("*"), zones.contains(where: { HostName.covers(host, "a.a\($0)") }) { return "every namespace" }
    let keys = host.hasPrefix("*") ? index.definitions(ofHost: host) : index.definitions(of: .host(host))
    let owners = keys.filter { key in
      guard case .serviceEntry(let entry)? = index[key]?.object.spec else { return false }
      return entry.hosts.contains { HostName.covers(host, $0.lowercased()) }
    }
    let all = Set(owners.map(\.namespace)).filter { $0 == namespace || !teams.contains($0) }
    return all.contains(namespace) && !host.hasPrefix("*") ? nil : all.subtracting([namespace]).min()
  }

  /// The namespace in `name.namespace.svc.domain`, and in a wildcard for names of one namespace.
  private func service(in host: String) -> String? {
    guard let suffix = zones.first(where: host.hasSuffix) else { return nil }
    return host.dropLast(suffix.count).split(separator: ".").last.map(String.init).flatMap { $0 == "*" ? nil : $0 }
  }
}
