import Primitives

extension CertManager.Certificate: FieldDecodable {
  init(_ fields: inout Fields) {
    let secretName = fields.requiredString("secretName")
    let issuer: CertManager.IssuerReference? = fields.required("issuerRef")
    let names = fields.strings("dnsNames") + fields.strings("ipAddresses")
    self.init(
      secretName: secretName, issuer: issuer ?? CertManager.IssuerReference(name: "", isOfCluster: false), names: names,
      commonName: fields.text("commonName"), privateKey: fields.object("privateKey") ?? CertManager.KeyOptions())
    renewBefore = fields.duration("renewBefore")
    renewBeforePercentage = fields.int("renewBeforePercentage", in: 1...99)
    if renewBefore != nil, renewBeforePercentage != nil {
      fields.error("", "write either renewBefore or renewBeforePercentage")
    }
    secretTemplate = fields.object("secretTemplate") ?? CertManager.SecretTemplate()
    if fields.bool("isCA") == true { obstacle = "ACME issues no certificates of authorities" }
    for name in ["uris", "emailAddresses", "otherNames"] where fields.has(name) { obstacle = "ACME does not certify \(name)" }
    fields.keepUnread()
  }

  init(
    secretName: String, issuer: CertManager.IssuerReference, names written: [String], commonName: String?,
    privateKey: CertManager.KeyOptions
  ) {
    self.secretName = secretName
    self.issuer = issuer
    self.privateKey = privateKey
    self.commonName = commonName?.lowercased()
    names = Set((written + [commonName].compactMap(\.self)).map { AddressForm.canonical($0.lowercased()) }).sorted()
    obstacle = firstObstacle
  }

  private var firstObstacle: String? {
    if issuer.isExternal { return "its issuer belongs to another controller" }
    if !NameForm.isSubdomain(secretName) { return "its secretName is not the name of a Secret" }
    if names.isEmpty { return "it has no dnsNames" }
    if names.count > ConfigLimits.certificateNamesMax { return "it has more than \(ConfigLimits.certificateNamesMax) names" }
    if let name = names.first(where: { !Self.isCertifiable($0) }) {
      return "'\(name.prefix(80))' is neither a DNS name in ASCII nor an IP address"
    }
    let sizes: [Int] =
      switch privateKey.algorithm {
      case .rsa: [2048, 3072, 4096]
      case .ecdsa: [256, 384, 521]
      default: []
      }
    return sizes.contains(privateKey.bits) ? nil : "keys are RSA of 2048, 3072 or 4096 bits, or ECDSA of 256, 384 or 521"
  }

  static func isCertifiable(_ name: String) -> Bool {
    AddressForm.isAddress(name) || NameForm.isHost(name.hasPrefix("*.") ? String(name.dropFirst(2)) : name)
  }
}

extension CertManager.IssuerReference: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.requiredString("name")
    let kind = fields.text("kind") ?? ObjectKind.issuer.rawValue
    isOfCluster = kind == ObjectKind.clusterIssuer.rawValue
    isExternal = (fields.text("group") ?? CertManager.group) != CertManager.group
    if !isExternal, !isOfCluster, kind != ObjectKind.issuer.rawValue {
      fields.error("kind", "'\(kind.prefix(60))' is not one of Issuer, ClusterIssuer")
    }
  }
}

extension CertManager.KeyOptions: FieldDecodable {
  private enum Encoding: String, CaseIterable {
    case pkcs1 = "PKCS1"
    case pkcs8 = "PKCS8"
  }
  private enum Rotation: String, CaseIterable {
    case never = "Never"
    case always = "Always"
  }

  init(_ fields: inout Fields) {
    self.init(fields.name("algorithm"), bits: fields.int("size", in: 0...8192))
    isPKCS8 = fields.name("encoding") == Encoding.pkcs8
    rotates = fields.name("rotationPolicy") != Rotation.never
  }

  init(_ written: CertManager.KeyAlgorithm?, bits size: Int?) {
    algorithm = written ?? .rsa
    let defaultBits = written == .ecdsa ? 256 : 2048
    bits = size.flatMap { $0 == 0 ? nil : $0 } ?? defaultBits
  }
}

extension CertManager.SecretTemplate: FieldDecodable {
  init(_ fields: inout Fields) {
    labels = fields.stringMap("labels")
    annotations = fields.stringMap("annotations")
    ObjectRules.checkLabels(labels, at: fields.path / "labels", into: &fields.report)
  }
}
