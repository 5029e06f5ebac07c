import MeshObjects
import Primitives
import SnapshotModel

/// Resolves the `credentialName` of Istio Gateway servers to Secrets in the gateway workload's namespace.
struct CredentialIndex {
  struct Credential {
    var source: ServerTLS.Source
    /// The CA certificates for verifying clients, if the Secret has any.
    var authorities: [UInt8]?
  }

  private var secrets: [String: Secret] = [:]
  private let namespace: String
  /// Whether names include a namespace, falling back to the Secret of that name in the gateway's namespace.
  private let fallsBack: Bool

  init(_ objects: [StoredObject], namespace: String) {
    for stored in objects where stored.key.namespace == namespace {
      if case .secret(let secret) = stored.object.spec { secrets[stored.key.name] = secret }
    }
    self.namespace = namespace
    fallsBack = false
  }

  /// Creates an index for Ingresses, which looks for a Secret in the Ingress's namespace and then in the gateway's.
  init(ofIngressesIn objects: [StoredObject], gateway namespace: String) {
    for stored in objects {
      if case .secret(let secret) = stored.object.spec { secrets["\(stored.key.namespace)/\(stored.key.name)"] = secret }
    }
    self.namespace = namespace
    fallsBack = true
  }

  private func secret(_ name: String) -> Secret? {
    if let found = secrets[name] { return found }
    guard fallsBack, let slash = name.firstIndex(of: "/") else { return nil }
    return secrets[namespace + name[slash...]]
  }

  func credential(named name: String) -> Credential {
    guard let secret = secret(name) else {
      return Credential(source: .missing("there is no Secret \(name) in namespace \(namespace)"))
    }
    guard let certificate = secret.certificateChain, let key = secret.privateKey else {
      let reason = secret.isSealed ? "cannot be opened on this node" : "holds no certificate and key"
      return Credential(source: .missing("the Secret \(namespace)/\(name) \(reason)"))
    }
    return Credential(
      source: .material(certificate: certificate, key: key), authorities: secret.authorities ?? authorities(named: name))
  }

  /// The CA certificates from the Secret `<name>-cacert`, or else from the Secret `name`.
  func authorities(named name: String) -> [UInt8]? { (secrets["\(name)-cacert"] ?? secrets[name])?.authorities }
}

/// Resolves the `credentialName` of DestinationRules to credentials in the calling workload's namespace.
struct ClientCredentials {
  /// A credential's PEM strings, shared by all clusters that use it.
  private struct Texts {
    let authorities: String?
    let certificateChain: String?
    let privateKey: String?
  }

  private var secrets: [String: Texts] = [:]

  init(_ objects: [StoredObject] = []) {
    func text(_ bytes: [UInt8]?) -> String? { bytes.map { PEMText($0).inline } }
    for stored in objects {
      guard case .secret(let secret) = stored.object.spec else { continue }
      secrets["\(stored.key.namespace)/\(stored.key.name)"] = Texts(
        authorities: text(secret.authorities), certificateChain: text(secret.certificateChain),
        privateKey: text(secret.privateKey))
    }
  }

  /// Resolves a rule's `credentialName`. Nil if there is no credential that this client may use, so connections fail.
  ///
  /// Gateways use what any rule names; other workloads only rules that are for them alone (`workloadSelector`).
  func tls(
    _ written: DestinationRule.ClientTLS?, of rule: DestinationRuleIndex.Merged?, client: ClientScope, entryNames: [String]
  ) -> UpstreamTLS? {
    guard let written, let name = written.credentialName, let rule, client.isGateway || rule.workloadSelector != nil else {
      return nil
    }
    let full = "\(client.namespace)/\(name)"
    guard let authorities = secrets["\(full)-cacert"]?.authorities ?? secrets[full]?.authorities else { return nil }
    let names = written.subjectAltNames.isEmpty ? entryNames : written.subjectAltNames
    switch written.mode {
    case .simple:
      return .simple(
        serverName: written.sni, subjectAltNames: names, caCertificates: authorities,
        insecureSkipVerify: written.insecureSkipVerify)
    case .mutual:
      guard let chain = secrets[full]?.certificateChain, let key = secrets[full]?.privateKey else { return nil }
      return .mutual(
        serverName: written.sni, subjectAltNames: names, caCertificates: authorities,
        clientCertificate: chain, privateKey: key,
        insecureSkipVerify: written.insecureSkipVerify)
    case .disable, .istioMutual: return nil
    }
  }
}
