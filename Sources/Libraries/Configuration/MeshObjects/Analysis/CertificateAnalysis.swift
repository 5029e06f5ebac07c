import Primitives

/// Certificates that gateways show to their clients.
public enum CertificateAnalysis {
  static let analyzer = Analyzer("mesh.GatewayCertificates", "certificates of gateways that clients will refuse", certificates)

  /// Warns about gateway certificates that clients will reject. Secrets that are still encrypted are not checked.
  ///
  /// - Parameter problem: what is wrong with a chain in PEM; nil when nothing is.
  public static func findings(in objects: [MeshObject], problem: @escaping AnalysisInput.CertificateCheck) -> [Finding] {
    var input = AnalysisInput(certificateProblem: problem)
    var problems: [String: String] = [:]
    for object in objects {
      input.add(ConfigSource(name: "", bytes: object.canonical))
      guard case .secret(let secret) = object.spec, let chain = secret.certificateChain else { continue }
      problems["\(object.key.namespace)/\(object.key.name)"] = problem(chain)
    }
    input.use(credentialProblems: problems)
    // Drop the source positions, since offsets in the stored bytes mean nothing to users.
    return analyzer.findings(in: input).map { finding in
      Finding(severity: .warning, code: finding.code, object: finding.object, path: finding.path, reason: finding.reason)
    }
  }

  @Sendable private static func certificates(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for gateway in input.all(.istioGateway) {
      for (index, server) in gateway.spec["servers"].items.enumerated() {
        let path = (FieldPath.spec / "servers")[index] / "tls"
        let names = [(path / "credentialName", server["tls"]["credentialName"].text)]
        let more = server["tls"]["credentialNames"].texts.enumerated().map { ((path / "credentialNames")[$0], Optional($1)) }
        for (place, name) in names + more {
          // The Secret must be in the gateway workload's namespace, which the Gateway object does not specify.
          guard let name,
            let secret = input.find("Secret", name, from: gateway.namespace)
              ?? input.find("Secret", name, from: input.controlNamespace)
          else { continue }
          judge(secret, of: gateway, at: place, input, &report)
        }
      }
    }
    for gateway in input.all(.kubernetesGateway) + input.all("ListenerSet") {
      for (index, listener) in gateway.spec["listeners"].items.enumerated() {
        for (position, reference) in listener["tls"]["certificateRefs"].items.enumerated() {
          guard let name = reference["name"].text,
            let secret = input.find("Secret", name, from: reference["namespace"].text ?? gateway.namespace)
          else { continue }
          judge(secret, of: gateway, at: ((.spec / "listeners")[index] / "tls" / "certificateRefs")[position], input, &report)
        }
      }
    }
  }

  private static func judge(
    _ secret: AnalyzedResource, of gateway: AnalyzedResource, at path: FieldPath, _ input: AnalysisInput,
    _ report: inout AnalysisReport
  ) {
    guard let chain = secret.certificateChain, let problem = input.problem(of: secret, chain: chain) else { return }
    report.unusable(secret, problem, of: gateway, at: path)
  }
}

extension AnalyzedResource {
  /// The server's certificate in a Secret: `tls.crt` with `tls.key`, or `cert` with `key`; nil where one of the two is missing.
  var certificateChain: [UInt8]? {
    func value(_ key: String) -> [UInt8]? {
      if let text = root["stringData"][key].text { return Array(text.utf8) }
      return root["data"][key].text.flatMap { $0 == SealedSecret.redaction ? Array($0.utf8) : Base64.decode($0) }
    }
    for (certificate, key) in [("tls.crt", "tls.key"), ("cert", "key")] {
      if let chain = value(certificate), let key = value(key), !chain.isEmpty, !key.isEmpty { return chain }
    }
    return nil
  }
}

extension AnalysisInput {
  /// The problem with a Secret's certificate. For a redacted Secret, it comes from `credentialProblems`.
  func problem(of secret: AnalyzedResource, chain: [UInt8]) -> String? {
    chain == Array(SealedSecret.redaction.utf8) ? credentialProblems[secret.fullName] : certificateProblem(chain)
  }
}

extension AnalysisReport {
  mutating func unusable(_ secret: AnalyzedResource, _ problem: String, of gateway: AnalyzedResource, at path: FieldPath) {
    add(Code.invalidGatewayCredential, gateway, at: path, "the Secret \(secret.fullName) cannot be used: \(problem)")
  }
}
