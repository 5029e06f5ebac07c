import Primitives

/// Certificates that gateways show to their clients.
public enum CertificateAnalysis {
  static let analyzers = [
    Analyzer("mesh.GatewayCertificates", "certificates of gateways that clients will refuse", certificates)
  ]

  /// What clients of these objects' gateways will refuse, as warnings. Secrets that are not open are not judged.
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
    var report = AnalysisReport()
    certificates(input, &report)
    // Places in the stored bytes are nobody's.
    return report.findings.map { finding in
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
          // The Secret is one of the namespace where the gateway runs, which its configuration does not say.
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
    guard let chain = Credential(of: secret)?.chain, let problem = input.problem(of: secret, chain: chain) else { return }
    report.unusable(secret, problem, of: gateway, at: path)
  }
}

/// The server's certificate in a Secret: `tls.crt` with `tls.key`, or `cert` with `key`.
struct Credential {
  let chain: [UInt8]

  /// nil where one of the two is missing.
  init?(of secret: AnalyzedResource) {
    func value(_ key: String) -> [UInt8]? {
      if let text = secret.root["stringData"][key].text { return Array(text.utf8) }
      return secret.root["data"][key].text.flatMap { $0 == SealedSecret.redaction ? Array($0.utf8) : Base64.decode($0) }
    }
    for (certificate, key) in [("tls.crt", "tls.key"), ("cert", "key")] {
      guard let chain = value(certificate), let key = value(key), !chain.isEmpty, !key.isEmpty else { continue }
      self.chain = chain
      return
    }
    return nil
  }
}

extension AnalysisInput {
  /// What is wrong with the certificate of a Secret. Where its values are left out, those who have them say so.
  func problem(of secret: AnalyzedResource, chain: [UInt8]) -> String? {
    chain == Array(SealedSecret.redaction.utf8) ? credentialProblems[secret.fullName] : certificateProblem(chain)
  }
}

extension AnalysisReport {
  mutating func unusable(_ secret: AnalyzedResource, _ problem: String, of gateway: AnalyzedResource, at path: FieldPath) {
    add(.invalidGatewayCredential, gateway, at: path, "the Secret \(secret.fullName) cannot be used: \(problem)")
  }
}
