import Primitives

/// Derives Certificates from cert-manager annotations on an Ingress, Gateway or ListenerSet, one per TLS Secret.
struct CertificateAnnotations {
  private static let prefix: String = "\(CertManager.group)/"
  private static let read: Set<String> = [
    "issuer", "cluster-issuer", "issuer-kind", "issuer-group", "common-name", "renew-before", "renew-before-percentage",
    "private-key-algorithm", "private-key-size", "private-key-encoding", "private-key-rotation-policy",
  ]

  private let meta: ObjectMeta
  private let spec: MeshObject.Spec

  init(_ meta: ObjectMeta, _ spec: MeshObject.Spec) {
    self.meta = meta
    self.spec = spec
  }

  private subscript(name: String) -> String? { meta.annotations[Self.prefix + name] }

  private var issuer: CertManager.IssuerReference? {
    guard let name = self["cluster-issuer"] ?? self["issuer"] else { return nil }
    return CertManager.IssuerReference(
      name: name, isOfCluster: self["cluster-issuer"] != nil || self["issuer-kind"] == ObjectKind.clusterIssuer.rawValue,
      isExternal: (self["issuer-group"] ?? CertManager.group) != CertManager.group)
  }

  /// Host names by the Secret that serves them. Secrets of other namespaces are left to their owners.
  private var hosts: [String: [String]] {
    var hosts: [String: [String]] = [:]
    if case .ingress(let ingress) = spec {
      for tls in ingress.tls where !tls.hosts.isEmpty {
        if let secret = tls.secretName { hosts[secret, default: []] += tls.hosts }
      }
    }
    for listener in spec.listeners {
      guard let host = listener.hostname, let tls = listener.tls, !tls.isPassthrough else { continue }
      for secret in tls.certificates where secret.kind == "Secret" && (secret.namespace ?? meta.namespace) == meta.namespace {
        hosts[secret.name, default: []].append(host)
      }
    }
    return hosts
  }

  var certificates: [CertManager.Certificate] {
    guard let issuer else { return [] }
    var key = CertManager.KeyOptions(
      self["private-key-algorithm"].flatMap(CertManager.KeyAlgorithm.init), bits: self["private-key-size"].flatMap { Int($0) })
    key.isPKCS8 = self["private-key-encoding"] == "PKCS8"
    key.rotates = self["private-key-rotation-policy"] != "Never"
    return hosts.sorted { $0.key < $1.key }.map { secret, names in
      var certificate = CertManager.Certificate(
        secretName: secret, issuer: issuer, names: names, commonName: self["common-name"], privateKey: key)
      certificate.renewBefore = self["renew-before"].flatMap(DurationForm.parse)
      certificate.renewBeforePercentage = self["renew-before-percentage"].flatMap { Int($0) }.flatMap {
        (1...99).contains($0) ? $0 : nil
      }
      return certificate
    }
  }

  /// Reports annotations that result in no certificate, or in less than they request.
  func check(into report: inout Report) {
    switch spec {
    case .ingress, .kubernetesGateway, .listenerSet, .gateway: break
    default: return
    }
    for key in meta.annotations.keys.sorted() where key.hasPrefix(Self.prefix) {
      if let problem = problem(of: String(key.dropFirst(Self.prefix.count))) { report.notEnforced(.annotations / key, problem) }
    }
    if meta.annotations["kubernetes.io/tls-acme"] == "true", issuer == nil {
      report.notEnforced(
        .annotations / "kubernetes.io/tls-acme", "there is no default issuer: add \(Self.prefix)cluster-issuer")
    }
  }

  private func problem(of name: String) -> String? {
    if case .gateway = spec { return "for Istio's Gateway, write a Certificate whose secretName is the credentialName" }
    guard Self.read.contains(name), let value = self[name] else { return "it is not read" }
    let isUnderstood: Bool
    switch name {
    case "issuer", "cluster-issuer":
      let ordered = certificates
      return ordered.isEmpty ? "no host name stands beside a Secret of this namespace" : ordered.compactMap(\.obstacle).first
    case "renew-before": isUnderstood = DurationForm.parse(value) != nil
    case "renew-before-percentage": isUnderstood = (1...99).contains(Int(value) ?? 0)
    case "private-key-algorithm": isUnderstood = CertManager.KeyAlgorithm(rawValue: value) != nil
    case "private-key-size": isUnderstood = Int(value) != nil
    case "private-key-encoding": isUnderstood = value == "PKCS1" || value == "PKCS8"
    case "private-key-rotation-policy": isUnderstood = value == "Never" || value == "Always"
    default: isUnderstood = true
    }
    return isUnderstood ? nil : "'\(value.prefix(60))' is not understood, so the default holds"
  }
}

extension MeshObject {
  /// The certificates that this object requests, either as a Certificate or through annotations.
  var askedCertificates: [CertManager.Certificate] {
    if case .certificate(let certificate) = spec { [certificate] } else { CertificateAnnotations(meta, spec).certificates }
  }
}

extension ConfigurationIndex {
  /// Whether this Secret is expected to receive a certificate from a configured issuer.
  func awaitsCertificate(in secret: String, namespace: String) -> Bool {
    all(in: namespace).contains { stored in
      stored.object.askedCertificates.contains { asked in
        asked.secretName == secret && asked.obstacle == nil
          && self[asked.issuer.key(from: namespace)]?.object.isEnforced == true
      }
    }
  }
}
