import Primitives
import SnapshotModel

extension MeshObject {
  /// Every use of the host by this object, collected by a walk that refuses none.
  public var hostUses: [HostUse] {
    var uses: [HostUse] = []
    _ = closingHostUses { use in
      uses.append(use)
      return false
    }
    return uses
  }

  /// Returns a copy in which calls that need forbidden host access fail. Dropping those fields would skip TLS or a filter.
  public func closingHostUses(where isRefused: (HostUse) -> Bool) -> MeshObject {
    var closed = 0
    let changed = withoutActuallyEscaping(isRefused) { isRefused in
      HostUseWalk { use in
        guard isRefused(use) else { return false }
        closed += 1
        return true
      }.visit(spec)
    }
    guard closed > 0 else { return self }
    // Objects are compared by their text, so append spaces to make it differ while staying valid JSON.
    return MeshObject(
      key: key, meta: meta, spec: changed, canonical: canonical + [UInt8](repeating: ASCII.space, count: closed))
  }
}

extension ObjectKind {
  /// Whether objects of this kind can refer to host resources, and so are inspected by `HostUseWalk`.
  public var mayUseHost: Bool {
    switch self {
    case .destinationRule, .gateway, .sidecar, .serviceEntry, .workloadEntry, .endpoints, .endpointSlice, .service,
      .envoyFilter, .wasmPlugin, .trafficExtension:
      true
    default: false
    }
  }
}

/// Visits every field through which an object can access a node's host. Access log paths are exempt, because the node uses only
/// their file name, inside its own directory.
///
/// Each `visit` asks `isRefused` about every use, and replaces a refused path or address with one that cannot work.
private struct HostUseWalk {
  private static let noSocket = "unix:///dev/null/not-granted"
  private static let socketScheme = "unix://"

  let isRefused: (HostUse) -> Bool

  func visit(_ spec: MeshObject.Spec) -> MeshObject.Spec {
    switch spec {
    case .destinationRule(var rule):
      visit(&rule.trafficPolicy, at: .spec / "trafficPolicy")
      for index in rule.subsets.indices {
        visit(&rule.subsets[index].trafficPolicy, at: (.spec / "subsets")[index] / "trafficPolicy")
      }
      return .destinationRule(rule)
    case .gateway(var gateway):
      gateway.servers = gateway.servers.enumerated().compactMap { index, server in
        var server = server
        // A Gateway ignores certificate files in the passthrough modes, whereas a Sidecar does not.
        if server.tls?.mode != .passthrough, server.tls?.mode != .autoPassthrough {
          visit(&server.tls, at: (.spec / "servers")[index] / "tls")
        }
        return refusesSocket(server.bind, at: (.spec / "servers")[index] / "bind") ? nil : server
      }
      return .gateway(gateway)
    case .sidecar(let sidecar): return .sidecar(visit(sidecar))
    case .serviceEntry(let entry): return .serviceEntry(visit(entry))
    case .workloadEntry(var entry):
      if refusesEndpoint(entry.address, at: .spec / "address") { entry.address = "" }
      return .workloadEntry(entry)
    case .endpoints(var endpoints):
      for index in endpoints.groups.indices {
        endpoints.groups[index].addresses.removeAll { refusesEndpoint($0.address, at: .root) }
      }
      return .endpoints(endpoints)
    case .service(var service):
      if let name = service.externalName, refusesEndpoint(name, at: .spec / "externalName") { service.externalName = nil }
      return .service(service)
    case .proxyExtension(var written):
      written.binding.filter = visit(written.binding.filter, at: .spec)
      return .proxyExtension(written)
    case .envoyFilter(var filter):
      for index in filter.patches.indices where filter.patches[index].proxy?.mismatch == nil {
        filter.patches[index].effects = filter.patches[index].effects.replacingCode { code, _ in
          visit(code, at: (.spec / "configPatches")[index])
        }
      }
      return .envoyFilter(filter)
    default: return spec
    }
  }

  // MARK: Files

  private func visit(_ policy: inout DestinationRule.TrafficPolicy?, at path: FieldPath) {
    guard var written = policy else { return }
    visit(&written.blocks.tls, at: path / "tls")
    for index in written.portLevelSettings.indices {
      visit(&written.portLevelSettings[index].blocks.tls, at: (path / "portLevelSettings")[index] / "tls")
    }
    policy = written
  }

  private func visit(_ tls: inout DestinationRule.ClientTLS?, at path: FieldPath) {
    guard var written = tls, written.mode == .simple || written.mode == .mutual else { return }
    func fileOrPEM(_ text: String?, _ field: String) -> String? {
      text.map { PEMText.isInline($0) ? $0 : file($0, at: path / field) }
    }
    written.caCertificates = fileOrPEM(written.caCertificates, "caCertificates")
    written.revocations = written.revocations.map { file($0, at: path / "caCrl") }
    if written.mode == .mutual {
      written.clientCertificate = fileOrPEM(written.clientCertificate, "clientCertificate")
      written.privateKey = fileOrPEM(written.privateKey, "privateKey")
    }
    tls = written
  }

  private func visit(_ tls: inout Gateway.TLS?, at path: FieldPath) {
    guard var written = tls else { return }
    written.serverCertificate = written.serverCertificate.map { file($0, at: path / "serverCertificate") }
    written.privateKey = written.privateKey.map { file($0, at: path / "privateKey") }
    written.caCertificates = written.caCertificates.map { file($0, at: path / "caCertificates") }
    written.revocations = written.revocations.map { file($0, at: path / "caCrl") }
    written.certificates = written.certificates.enumerated().map { index, pair in
      let path = (path / "tlsCertificates")[index]
      return Gateway.TLS.CertificateFiles(
        serverCertificate: file(pair.serverCertificate, at: path / "serverCertificate"),
        privateKey: file(pair.privateKey, at: path / "privateKey"))
    }
    tls = written
  }

  private func file(_ name: String, at path: FieldPath) -> String { refuses(.file, name, at: path) ? HostUse.closedFile : name }

  // MARK: Code

  private func visit(_ filter: ExtensionFilter, at path: FieldPath) -> ExtensionFilter {
    var filter = filter
    switch filter.code {
    case .lua: if refuses(.script, "", at: path) { filter.withholding = "its namespace is not in scriptNamespaces" }
    case .wasm(var plugin) where plugin.module.scheme == "file":
      guard refuses(.file, plugin.module.location, at: path) else { break }
      plugin.module.url = "file://\(HostUse.closedFile)"
      filter.code = .wasm(plugin)
      filter.withholding = "its module lies below none of the fileRoots"
    case .wasm, .processor: break
    }
    return filter
  }

  // MARK: Sockets and addresses

  private func visit(_ written: Sidecar) -> Sidecar {
    var sidecar = written
    for (index, ingress) in written.ingress.enumerated() {
      let path = (.spec / "ingress")[index]
      visit(&sidecar.ingress[index].tls, at: path / "tls")
      if refusesTarget(of: ingress, at: path / "defaultEndpoint") { sidecar.ingress[index].defaultEndpoint = Self.noSocket }
    }
    sidecar.egress = written.egress.enumerated().compactMap { index, egress in
      egress.port != nil && refusesSocket(egress.bind, at: (.spec / "egress")[index] / "bind") ? nil : egress
    }
    // If all egress entries were removed, add one that matches nothing, since an empty list makes every host visible.
    if sidecar.egress.isEmpty, !written.egress.isEmpty {
      sidecar.egress = [
        Sidecar.Egress(port: nil, bind: nil, captureMode: .byDefault, hosts: [Sidecar.Host("~/*")].compactMap(\.self))
      ]
    }
    return sidecar
  }

  private func refusesTarget(of ingress: Sidecar.Ingress, at path: FieldPath) -> Bool {
    let workloadEndpoints = ["0.0.0.0", "[::]"].map { "\($0):\(ingress.port.number)" }
    let target = ingress.defaultEndpoint ?? workloadEndpoints[0]
    if target.hasPrefix(Self.socketScheme) { return refusesSocket(target, at: path) }
    // An ingress entry without its own listener applies only to a port that the workload has registered.
    return (ingress.opensListener || !workloadEndpoints.contains(target)) && refuses(.localPort, target, at: path)
  }

  private func visit(_ written: ServiceEntry) -> ServiceEntry {
    var entry = written
    for (index, endpoint) in written.endpoints.enumerated()
    where refusesEndpoint(endpoint.address, at: (.spec / "endpoints")[index] / "address") {
      entry.endpoints[index].address = ""
    }
    guard written.endpoints.isEmpty, written.workloadSelector == nil else { return entry }
    // Without endpoints, the proxy connects to the addresses or hosts themselves. One empty endpoint prevents that.
    func refusedCount(_ targets: [String], _ field: String) -> Int {
      targets.enumerated().count { index, target in
        !target.contains { $0 == "/" || $0 == "*" } && refusesEndpoint(target, at: (.spec / field)[index])
      }
    }
    switch written.resolution {
    case .fixed: if refusedCount(written.addresses, "addresses") > 0 { entry.endpoints = [.empty] }
    case .dns, .dnsRoundRobin: if refusedCount(written.hosts, "hosts") > 0 { entry.endpoints = [.empty] }
    case .none, .dynamicDNS:
      // Only report forbidden addresses and hosts, because the proxy blocks them itself when it connects.
      _ = refusedCount(written.addresses, "addresses") + refusedCount(written.hosts, "hosts")
      _ = refuses(.anyAddress, "", at: .spec / "resolution")
    }
    return entry
  }

  private func refusesEndpoint(_ address: String, at path: FieldPath) -> Bool {
    if address.hasPrefix(Self.socketScheme) { return refusesSocket(address, at: path) }
    return !address.isEmpty && refuses(.endpoint, address, at: path)
  }

  private func refusesSocket(_ address: String?, at path: FieldPath) -> Bool {
    guard let address, address.hasPrefix(Self.socketScheme) else { return false }
    return refuses(.socket, String(address.dropFirst(Self.socketScheme.count)), at: path)
  }

  private func refuses(_ kind: HostUse.Kind, _ target: String, at path: FieldPath) -> Bool {
    isRefused(HostUse(kind: kind, target: target, path: path))
  }
}
