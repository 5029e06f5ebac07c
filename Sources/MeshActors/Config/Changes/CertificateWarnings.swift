import MeshObjects
import Networking
import Primitives

/// Warns about a change's effect on the certificates that gateways present, since clients refuse expired ones.
enum CertificateWarnings {
  private static let gatewayKinds: Set<ObjectKind> = [.gateway, .kubernetesGateway, .listenerSet]

  /// Checks changed gateways against the Secrets that they name, and other gateways against the changed Secrets.
  ///
  /// - Parameters:
  ///   - current: the configuration before, with its Secrets open.
  ///   - now: seconds since 1970.
  static func findings(for changed: [MeshObject], beside current: ConfigurationIndex, now: Int64) -> [Finding] {
    let secrets = changed.filter { $0.key.kind == .secret }
    let gateways = changed.filter { gatewayKinds.contains($0.key.kind) }
    guard !secrets.isEmpty || !gateways.isEmpty else { return [] }
    let keys = Set(changed.map(\.key))
    let changedNames = Set(secrets.map(\.key.name))
    let usedNames = Set(gateways.flatMap(\.secretNames))
    let others: [MeshObject] = current.all(of: gatewayKinds.union([.secret])).map(\.object).filter { other in
      guard !keys.contains(other.key) else { return false }
      if other.key.kind == .secret { return usedNames.contains(other.key.name) }
      return other.secretNames.contains(where: changedNames.contains)
    }.sorted { $0.key < $1.key }
    let findings = CertificateAnalysis.findings(in: gateways + secrets + others) { chain in
      Certificate.problem(ofChain: chain, now: now)
    }
    // Line and column are dropped: they refer to the stored text, not to the user's file.
    return findings.map { finding in
      var finding = finding
      finding.line = 0
      finding.column = 0
      return finding
    }
  }
}
