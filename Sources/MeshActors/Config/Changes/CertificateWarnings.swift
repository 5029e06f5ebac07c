import MeshObjects
import Networking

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
    let others = current.all.lazy.map(\.object).filter { other in
      guard !keys.contains(other.key) else { return false }
      if other.key.kind == .secret { return gateways.contains { mentions($0, other) } }
      return gatewayKinds.contains(other.key.kind) && secrets.contains { mentions(other, $0) }
    }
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

  /// Whether the gateway's text contains the Secret's name. This cheap test spares the analysis most unrelated pairs.
  private static func mentions(_ gateway: MeshObject, _ secret: MeshObject) -> Bool {
    String(decoding: gateway.canonical, as: UTF8.self).contains(secret.key.name)
  }
}
