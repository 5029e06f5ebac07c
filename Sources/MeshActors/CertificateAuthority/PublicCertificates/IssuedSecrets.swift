import ACME
import Cluster
import Consensus
import MeshObjects
import Networking
import Primitives

/// Reads the Secrets of issuers and certificates, and builds those that the cluster writes.
package struct IssuedSecrets {
  /// The annotation on Secrets that the cluster has written. Its value is the CA's URL, `account` or `temporary`.
  static let mark: String = "mesh-node.io/acme"
  private static let account: String = "account"
  private static let temporary: String = "temporary"
  private static let issuerName: String = "\(CertManager.group)/issuer-name"

  let control: ControlState
  let seal: SecretSeal

  package init(control: ControlState, seal: SecretSeal) {
    self.control = control
    self.seal = seal
  }

  /// Whether a rollback must skip this Secret because ACME wrote it. Restoring it would bring back an older certificate or account key.
  static func outlastsRollback(_ key: RecordKey, in control: ControlState) -> Bool {
    guard key.kind == ObjectKind.secret.rawValue, let stored = control.objects[key] else { return false }
    return (try? MeshObject.decode(canonical: stored.bytes))?.meta.annotations[mark] != nil
  }

  private func open(_ key: ObjectKey) -> (meta: ObjectMeta, secret: Secret)? {
    guard let stored = control.objects[RecordKey(key)], let object = try? MeshObject(RecordKey(key), stored, openedBy: seal),
      case .secret(let secret) = object.spec
    else { return nil }
    return (object.meta, secret)
  }

  package func value(_ reference: CertManager.SecretValue, of issuer: CertificatePlan.Issuer, usually name: String = "") throws
    -> [UInt8]
  {
    let key = issuer.secret(reference)
    let name = reference.key ?? name
    guard let secret = open(key)?.secret else { throw ACMEProblem("there is no \(key)") }
    guard let value = secret.data[name] else { throw ACMEProblem("the \(key) has no value '\(name)'") }
    return value
  }

  /// A MAC key, which providers hand out in either alphabet of base64.
  package func encodedKey(_ reference: CertManager.SecretValue, of issuer: CertificatePlan.Issuer) throws -> [UInt8] {
    let saved = try value(reference, of: issuer)
    let text = String(decoding: (try? SavedText.utf8(saved)) ?? saved, as: UTF8.self).filter { !$0.isWhitespace }
    guard let key = Base64.decode(anyForm: text), !key.isEmpty else {
      throw ACMEProblem("the value in the \(issuer.secret(reference)) is not base64: store the key as the provider shows it")
    }
    return key
  }

  package func accountKey(of issuer: CertificatePlan.Issuer) throws -> PrivateKey {
    guard let reference = issuer.spec.acme?.key else { throw ACMEProblem("\(issuer.key) has no privateKeySecretRef") }
    guard let key = try? PrivateKey(pem: try value(reference, of: issuer, usually: "tls.key")), key.webKey != nil else {
      throw ACMEProblem("there is no \(issuer.secret(reference)) with a key of RSA or P-256 as \(reference.key ?? "tls.key")")
    }
    return key
  }

  /// The existing private key, if it is of the requested type.
  package func key(of certificate: CertificatePlan.Certificate) -> PrivateKey? {
    open(certificate.secret)?.secret.privateKey.flatMap { try? PrivateKey(pem: $0) }.flatMap {
      $0.kind == certificate.keyKind ? $0 : nil
    }
  }

  /// Returns the certificate in the Secret, if it has the requested key type and names and came from `server`.
  /// A certificate that cert-manager got from an issuer of the same name counts too, so it is kept until its renewal.
  package func held(_ certificate: CertificatePlan.Certificate, from server: String) -> Issuance.Held? {
    guard let (meta, secret) = open(certificate.secret), let key = key(of: certificate),
      let leaf = secret.certificateChain.flatMap({ try? Certificate.parse(pem: $0) })?.first, certificate.fits(leaf, key)
    else { return nil }
    let origin = meta.annotations[Self.mark]
    let namesSameIssuer = meta.annotations[Self.issuerName] == certificate.issuer.name
    guard origin == server || (origin == nil && namesSameIssuer) else { return nil }
    let identifier = leaf.authorityKeyIdentifier.map { RenewalInformation.identifier(authorityKey: $0, serial: leaf.serial) }
    return Issuance.Held(notBefore: leaf.notBefore, notAfter: leaf.notAfter, identifier: origin == nil ? nil : identifier)
  }

  /// Returns the Secret's chain and key; nil unless the cluster obtained them from a CA.
  package func files(of certificate: CertificatePlan.Certificate) -> (chain: [UInt8], key: [UInt8])? {
    guard let (meta, secret) = open(certificate.secret), let origin = meta.annotations[Self.mark], origin != Self.temporary,
      let chain = secret.certificateChain, let key = secret.privateKey
    else { return nil }
    return (chain, key)
  }

  package func newAccountKey(_ reference: CertManager.SecretValue, of issuer: CertificatePlan.Issuer) -> Document {
    document(
      issuer.secret(reference), type: "Opaque", [reference.key ?? "tls.key": PrivateKey.generate().pem()], labels: [:],
      annotations: [Self.mark: Self.account])
  }

  /// Builds the Secret that holds a Certificate's chain and key.
  ///
  /// - Parameter server: the URL of the CA that issued the chain; nil for a temporary certificate.
  package func document(
    of certificate: CertificatePlan.Certificate, _ chain: [Certificate], _ key: PrivateKey, from server: String?
  )
    -> Document
  {
    let own = [
      Self.mark: server ?? Self.temporary, Self.issuerName: certificate.issuer.name,
      "\(CertManager.group)/issuer-kind": certificate.issuer.kind.rawValue,
      "\(CertManager.group)/certificate-name": certificate.key.name,
    ]
    let template = certificate.spec.secretTemplate
    return document(
      certificate.secret, type: Secret.tlsType,
      ["tls.crt": chain.flatMap(\.pem), "tls.key": key.pem(isPKCS8: certificate.spec.privateKey.isPKCS8)],
      labels: template.labels,
      annotations: template.annotations.merging(own) { $1 })
  }

  package struct Document: Sendable {
    package let key: ObjectKey
    package let source: ConfigSource
  }

  /// Builds a Secret with these values. Its other values stay, such as the `ca.crt` by which a gateway verifies clients.
  private func document(
    _ key: ObjectKey, type: String, _ values: [String: [UInt8]], labels: [String: String], annotations: [String: String]
  ) -> Document {
    func merged(_ old: [String: String]?, _ new: [String: String]) -> JSONValue {
      .object((old ?? [:]).merging(new) { $1 }.mapValues(JSONValue.string))
    }
    let old = open(key)
    let metadata = JSONValue.object([
      "name": .string(key.name), "namespace": .string(key.namespace), "labels": merged(old?.meta.labels, labels),
      "annotations": merged(old?.meta.annotations, annotations),
    ])
    let data = merged(old?.secret.data.mapValues { Base64.encode($0) }, values.mapValues { Base64.encode($0) })
    let json = JSONValue.object([
      "apiVersion": .string("v1"), "kind": .string("Secret"), "type": .string(type), "metadata": metadata, "data": data,
    ])
    return Document(key: key, source: ConfigSource(name: key.name, bytes: json.text))
  }
}

extension CertificatePlan.Certificate {
  package var keyKind: KeyKind {
    spec.privateKey.algorithm == .rsa ? .rsa(bits: spec.privateKey.bits) : .ellipticCurve(bits: spec.privateKey.bits)
  }

  /// Whether the leaf has this key and at least the requested names. Some CAs add names, such as the `www` variant.
  package func fits(_ leaf: Networking.Certificate, _ key: PrivateKey) -> Bool {
    (try? leaf.publicKey) == key.publicKey && leaf.serverNames.isSuperset(of: spec.names)
  }
}
