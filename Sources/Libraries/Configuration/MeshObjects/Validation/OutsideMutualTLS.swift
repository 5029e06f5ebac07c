import Primitives

extension References {
  /// Finds ISTIO_MUTUAL towards the endpoints of a ServiceEntry. Few servers outside the mesh can prove an identity of the mesh.
  func mutualTLSOutside(of rule: DestinationRule, for host: String) -> [Problem] {
    guard rule.demandsMutualTLS else { return [] }
    for key in index.definitions(ofHost: host) {
      guard case .serviceEntry(let entry)? = index[key]?.object.spec, entry.mayLeadOutside,
        let own = entry.hosts.map({ $0.lowercased() }).first(where: {
          HostName.covers(host, $0) && !hasNearerRule(for: $0, than: host)
        })
      else { continue }
      // For MESH_EXTERNAL, Istio also requires a mesh identity. For MESH_INTERNAL, it expects a sidecar on that port.
      let problem = Problem(
        severity: .warning, code: entry.location == .meshInternal ? Code.differentProxy : Code.schemaWarning,
        path: .spec / "host",
        reason: "it demands ISTIO_MUTUAL of the endpoints of \(key): calls to \(own.prefix(253)) get 503 "
          + "unless the server has a SPIFFE certificate that the mesh trusts",
        hint: "for other servers write tls.mode DISABLE, SIMPLE, or MUTUAL with certificates")
      return [problem]
    }
    return []
  }

  private func hasNearerRule(for host: String, than pattern: String) -> Bool {
    let nearer = ([host] + HostName.wildcards(covering: host)).filter { $0 != pattern && HostName.covers(pattern, $0) }
    return nearer.contains { index.definitions(of: .host($0)).contains { $0.kind == .destinationRule } }
  }
}

extension DestinationRule {
  fileprivate var demandsMutualTLS: Bool {
    allBlocks.contains { $0.tls?.mode == .istioMutual && $0.tls?.subjectAltNames == [] }
  }
}

extension ServiceEntry {
  /// Whether the endpoints may lack a mesh identity: no selector, service account or `subjectAltNames` implies one.
  fileprivate var mayLeadOutside: Bool {
    workloadSelector == nil && subjectAltNames.isEmpty
      && (endpoints.isEmpty || endpoints.contains { $0.serviceAccount.isEmpty })
  }
}
