import MeshObjects
import Primitives
import SnapshotModel

/// Secrets by `namespace/name`.
struct SecretTable {
  private var secrets: [String: Secret] = [:]

  init(_ objects: [StoredObject]) {
    for stored in objects {
      if case .secret(let secret) = stored.object.spec { secrets["\(stored.key.namespace)/\(stored.key.name)"] = secret }
    }
  }

  subscript(_ name: String) -> Secret? { secrets[name] }
}

/// Resolves the `credentialName` of Istio Gateway servers to Secrets in the gateway workload's namespace.
struct CredentialIndex {
  struct Credential {
    var source: ServerTLS.Source
    /// The CA certificates for verifying clients, if the Secret has any.
    var authorities: [UInt8]?
  }

  private let secrets: SecretTable
  private let namespace: String
  /// An Ingress's names include its namespace, and fall back to the Secret of that name in the gateway's.
  private let isOfIngress: Bool

  init(_ secrets: SecretTable, namespace: String, isOfIngress: Bool = false) {
    self.secrets = secrets
    self.namespace = namespace
    self.isOfIngress = isOfIngress
  }

  private func named(_ name: String) -> Secret? { secrets[isOfIngress ? name : "\(namespace)/\(name)"] }

  private func secret(_ name: String) -> Secret? {
    if let found = named(name) { return found }
    guard isOfIngress, let slash = name.firstIndex(of: "/") else { return nil }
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
      source: .material(certificate: certificate, key: key),
      authorities: secret.authorities(pairedWith: named("\(name)-cacert")) ?? authorities(named: name))
  }

  /// The CA certificates from the Secret `<name>-cacert`, or else from the Secret `name`.
  func authorities(named name: String) -> [UInt8]? {
    guard let separate = named("\(name)-cacert") else { return named(name)?.authorities }
    return separate.authorities(pairedWith: named(name))
  }
}

/// Resolves the `credentialName` of DestinationRules to credentials in the calling workload's namespace.
struct ClientCredentials {
  /// A credential's PEM strings, shared by all clusters that use it.
  private final class Texts: Sendable {
    let authorities: String?
    let certificateChain: String?
    let privateKey: String?

    /// - Parameter separate: the Secret `<name>-cacert`, whose CAs take precedence.
    init(_ own: Secret?, _ separate: Secret?) {
      authorities = (separate?.authorities(pairedWith: own) ?? own?.authorities(pairedWith: separate)).map {
        PEMText($0).inline
      }
      certificateChain = own?.certificateChain.map { PEMText($0).inline }
      privateKey = own?.privateKey.map { PEMText($0).inline }
    }
  }

  /// By `namespace/credentialName`. Most Secrets are those of servers, so their texts are made only when a rule asks for them.
  private var credentials: [String: Lazy<Texts>] = [:]

  init(_ objects: [StoredObject] = []) {
    let secrets = SecretTable(objects)
    let suffix: String = "-cacert"
    for stored in objects where stored.key.kind == .secret {
      let full: String = "\(stored.key.namespace)/\(stored.key.name)"
      for name in full.hasSuffix(suffix) ? [full, String(full.dropLast(suffix.count))] : [full] {
        let (own, separate): (Secret?, Secret?) = (secrets[name], secrets[name + suffix])
        credentials[name] = Lazy { Texts(own, separate) }
      }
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
    guard let texts = credentials["\(client.namespace)/\(name)"]?.value, let authorities = texts.authorities else { return nil }
    let names = written.subjectAltNames.isEmpty ? entryNames : written.subjectAltNames
    switch written.mode {
    case .simple:
      return .simple(
        serverName: written.sni, subjectAltNames: names, caCertificates: authorities,
        insecureSkipVerify: written.insecureSkipVerify)
    case .mutual:
      guard let chain = texts.certificateChain, let key = texts.privateKey else { return nil }
      return .mutual(
        serverName: written.sni, subjectAltNames: names, caCertificates: authorities,
        clientCertificate: chain, privateKey: key,
        insecureSkipVerify: written.insecureSkipVerify)
    case .disable, .istioMutual: return nil
    }
  }
}
