import Primitives

/// Finds ISTIO_MUTUAL towards the endpoints of a ServiceEntry. Few servers outside the mesh can prove an identity of the mesh.
struct OutsideMutualTLS {
  let index: ConfigurationIndex

  func problems(of rule: DestinationRule, for host: String) -> [References.Problem] {
    guard rule.demandsMutualTLS else { return [] }
    let reached = index.definitions(ofHost: host).lazy.compactMap { key -> References.Problem? in
      guard case .serviceEntry(let entry)? = index[key]?.object.spec, entry.mayLeadOutside,
        let own = entry.hosts.first(where: { HostName.covers(host, $0.lowercased()) })
      else { return nil }
      return problem(host: own, of: entry, at: .spec / "host", "it demands ISTIO_MUTUAL of the endpoints of \(key)")
    }
    return Array(reached.prefix(1))
  }

  func problems(of entry: ServiceEntry) -> [References.Problem] {
    guard entry.mayLeadOutside else { return [] }
    return entry.hosts.enumerated().compactMap { position, host in
      let rules = index.definitions(ofHost: host.lowercased()).compactMap { key -> (key: ObjectKey, rule: DestinationRule)? in
        guard case .destinationRule(let rule)? = index[key]?.object.spec, HostName.covers(rule.host, host) else { return nil }
        return (key, rule)
      }
      guard let nearest = rules.min(by: { HostName.isMoreSpecific($0.rule.host, $1.rule.host) }), nearest.rule.demandsMutualTLS
      else { return nil }
      return problem(
        host: host, of: entry, at: (.spec / "hosts")[position], "\(nearest.key) demands ISTIO_MUTUAL of its endpoints")
    }
  }

  /// Outside the mesh, Istio demands the same. Inside, it would find a sidecar at the endpoint's own port.
  private func problem(host: String, of entry: ServiceEntry, at path: FieldPath, _ demand: String) -> References.Problem {
    References.Problem(
      severity: .warning, code: entry.location == .meshInternal ? Finding.Code.differentProxy : Finding.Code.schemaWarning,
      path: path,
      reason: "\(demand): calls to \(host.prefix(253)) get 503 unless the server has a SPIFFE certificate that the mesh trusts",
      hint: "for other servers write tls.mode DISABLE, SIMPLE, or MUTUAL with certificates")
  }
}

extension DestinationRule {
  fileprivate var demandsMutualTLS: Bool {
    allBlocks.contains { $0.tls?.mode == .istioMutual && $0.tls?.subjectAltNames == [] }
  }
}

extension ServiceEntry {
  /// A selector finds workloads, and a service account or `subjectAltNames` say that the server has an identity.
  fileprivate var mayLeadOutside: Bool {
    workloadSelector == nil && subjectAltNames.isEmpty
      && (endpoints.isEmpty || endpoints.contains { $0.serviceAccount.isEmpty })
  }
}
