import Primitives

// Older versions skipped these objects, so only what cert-manager rejects is an error. Unsupported features are just reported.

extension Fields {
  /// Reports the fields that are present but that the decoder has not read.
  mutating func keepUnread() {
    for name in unread where slipAdvice(for: name) == nil { report.notEnforced(path / name, "it is not read") }
    ignoreUnread()
  }
}

extension CertManager.Issuer: FieldDecodable {
  init(_ fields: inout Fields) {
    acme = fields.object("acme")
    let other = fields.unread.first
    if acme == nil {
      obstacle = "only issuers of type acme issue certificates here" + (other.map { ", not \($0.prefix(40))" } ?? "")
      fields.ignoreUnread()
      return
    }
    if acme?.server == nil { obstacle = "its server is not an https URL" }
    fields.keepUnread()
  }
}

extension CertManager.Account: FieldDecodable {
  private enum RenewalSource: String, CaseIterable {
    case authority = "ARI"
    case lifetime = "None"
  }

  init(_ fields: inout Fields) {
    server = try? HTTPURL(parsing: fields.requiredString("server"), onlySecure: true)
    email = fields.text("email")
    key = fields.required("privateKeySecretRef")
    generatesKey = fields.bool("disableAccountKeyGeneration") != true
    if let text = fields.text("caBundle") {
      authorities = Base64.decode(text.filter { !$0.isWhitespace })
      if authorities == nil { fields.error("caBundle", "not base64", hint: "write the output of: base64 -w0 ca.crt") }
    }
    if fields.bool("skipTLSVerify") == true {
      fields.report.notEnforced(fields.path / "skipTLSVerify", "the server is always verified: give its CA as caBundle")
    }
    binding = fields.object("externalAccountBinding")
    profile = fields.text("profile")
    preferredChain = fields.text("preferredChain")
    asksForRenewalTimes = fields.name("renewalInformationSource") != RenewalSource.lifetime
    solvers = fields.list("solvers")
    fields.keepUnread()
  }
}

extension CertManager.Binding: FieldDecodable {
  init(_ fields: inout Fields) {
    keyID = fields.requiredString("keyID")
    key = fields.required("keySecretRef")
    // Deprecated: cert-manager always signs by HS256, too.
    fields.ignore("keyAlgorithm")
  }
}

extension CertManager.SecretValue: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.string("name") ?? ""
    key = fields.text("key")
  }
}

extension CertManager.Solver: FieldDecodable {
  init(_ fields: inout Fields) {
    selector = fields.object("selector") ?? CertManager.Selector()
    wait = fields.duration("waitInsteadOfSelfCheck", min: .zero)
    // Every gateway answers challenges itself, so the solver's pods, routes and classes are not needed.
    let isByGateway = fields.object("http01") { $0.ignore("ingress", "gatewayHTTPRoute") } != nil
    let dns: CertManager.DNS? = fields.object("dns01")
    let hasExactlyOneMethod: Bool = isByGateway != (dns != nil)
    if !hasExactlyOneMethod, !fields.report.hasErrors { fields.error("", "write either http01 or dns01") }
    method = dns.map { .dns($0) } ?? .gateway
    fields.keepUnread()
  }
}

extension CertManager.Selector: FieldDecodable {
  init(_ fields: inout Fields) {
    labels = fields.stringMap("matchLabels")
    names = fields.strings("dnsNames").map { $0.lowercased() }
    zones = fields.strings("dnsZones").map { $0.lowercased().split(separator: ".").joined(separator: ".") }
  }
}

extension CertManager.DNS: FieldDecodable {
  private enum AliasStrategy: String, CaseIterable {
    case stay = "None"
    case follow = "Follow"
  }

  private struct Hook: FieldDecodable {
    let provider: CertManager.Provider

    init(_ fields: inout Fields) {
      let config = fields.value("config").map { JSONText.canonical($0) }
      if (config?.count ?? 0) > ConfigLimits.hookConfigBytesMax {
        fields.error("config", "more than \(ConfigLimits.hookConfigBytesMax) bytes")
      }
      provider = .hook(name: fields.requiredString("solverName"), config: config)
      fields.ignore("groupName")
    }
  }

  init(_ fields: inout Fields) {
    followsAliases = fields.name("cnameStrategy") == AliasStrategy.follow
    let written = fields.strings("nameservers")
    resolvers = written.compactMap { CertManager.NameServer(parsing: $0) }
    if resolvers.count < written.count {
      fields.report.notEnforced(fields.path / "nameservers", "only servers of the form HOST:PORT are asked")
    }
    let update: CertManager.DynamicUpdate? = fields.object("rfc2136")
    let hook: Hook? = fields.object("webhook")
    let other = fields.unread.first
    let reason =
      "the DNS provider \(other?.prefix(40) ?? "") is not built in: use rfc2136, or webhook with a program of dnsHooks"
    provider = update.map { .update($0) } ?? hook?.provider ?? .unsupported(reason)
    if update != nil || hook != nil {
      fields.keepUnread()
      return
    }
    if let other {
      fields.report.notEnforced(fields.path / other, reason)
    } else {
      fields.error("", "write rfc2136 or webhook")
    }
    fields.ignoreUnread()
  }
}

extension CertManager.DynamicUpdate: FieldDecodable {
  init(_ fields: inout Fields) {
    let address = fields.requiredString("nameserver")
    server = CertManager.NameServer(parsing: address)
    if server == nil, !address.isEmpty { fields.report.notEnforced(fields.path / "nameserver", "it is not HOST or HOST:PORT") }
    keyName = fields.text("tsigKeyName")
    let written = fields.text("tsigAlgorithm")
    let known = written.flatMap { CertManager.SignatureAlgorithm(rawValue: $0.uppercased()) }
    if let written, known == nil {
      let names = CertManager.SignatureAlgorithm.allCases.map(\.rawValue).joined(separator: ", ")
      fields.error("tsigAlgorithm", "'\(written.prefix(60))' is not one of \(names)")
    }
    algorithm = known ?? .md5
    secret = (fields.object("tsigSecretSecretRef") as CertManager.SecretValue?).flatMap { $0.name.isEmpty ? nil : $0 }
    if (keyName == nil) != (secret == nil) { fields.error("", "write tsigKeyName and tsigSecretSecretRef together") }
    if fields.text("protocol") == "UDP" { fields.report.notEnforced(fields.path / "protocol", "updates go by TCP") }
    fields.keepUnread()
  }
}

extension CertManager.NameServer {
  /// Parses `HOST` or `HOST:PORT`, by way of a URL. The port defaults to 53.
  init?(parsing text: String) {
    if AddressForm.isAddress(text) {
      self.init(host: text)
      return
    }
    guard let url = try? HTTPURL(parsing: "http://\(text.hasSuffix(":") ? String(text.dropLast()) : text)"), url.target == "/"
    else { return nil }
    self.init(host: url.host, port: text.hasSuffix(":\(url.port)") ? url.port : 53)
  }
}
