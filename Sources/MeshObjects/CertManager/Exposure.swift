import Primitives

/// The objects that bring a service to HTTPS under a host name: what `mesh-node expose` writes.
public struct Exposure: Sendable {
  /// Marks the objects that the command may write again.
  public static let label: (key: String, value: String) = ("app.kubernetes.io/created-by", "mesh-node-expose")
  /// Of the part of a name that comes from the host; the rest is left for the endings that gateways and Secrets add.
  private static let stemBytesMax: Int = 40

  public var namespace: String
  public var service: String
  public var port: UInt16
  public var issuer: ObjectKey
  public var plainPort: UInt16 = 80
  public var securePort: UInt16 = 443
  public var addresses: [String] = []

  public init(namespace: String, service: String, port: UInt16, issuer: ObjectKey) {
    (self.namespace, self.service, self.port, self.issuer) = (namespace, service, port, issuer)
  }

  public static func isHost(_ text: String) -> Bool {
    !AddressForm.isAddress(text) && CertManager.Certificate.isCertifiable(text)
  }

  /// The name of a host's objects. Hosts that dashes would confuse, or that are cut, differ by a hash.
  public static func name(of host: String) -> String {
    let stem = host.replacing("*", with: "wildcard").replacing(".", with: "-")
    guard stem.utf8.count > stemBytesMax || host.contains("-") || host.hasPrefix("*") else { return stem }
    return "\(stem.prefix(stemBytesMax))-\(String(FNV1a.hash(host.utf8) >> 40, radix: 16))"
  }

  /// A ClusterIssuer that proves names at the gateways.
  ///
  /// - Parameter authorities: PEM, by which the server is verified.
  public static func clusterIssuer(_ name: String, server: HTTPURL, email: String?, authorities: [UInt8]?) -> String {
    var account: [(String, YAMLNode)] = [("server", .text(server.description))]
    if let email { account.append(("email", .text(email))) }
    if let authorities { account.append(("caBundle", .text(Base64.encode(authorities)))) }
    account.append(("privateKeySecretRef", .map([("name", .text("\(name)-account"))])))
    account.append(("solvers", .list([.map([("http01", .map([("gatewayHTTPRoute", .map([]))]))])])))
    return document(.clusterIssuer, name, in: nil, [("acme", .map(account))])
  }

  /// - Parameter attempt: the time of the next order after a failed one. As an annotation it changes the Certificate, which ends
  ///   the pause.
  public func documents(for host: String, retrying attempt: Int64? = nil) -> [String] {
    let name = Self.name(of: host)
    func listener(_ scheme: String, _ port: UInt16, _ more: [(String, YAMLNode)] = []) -> YAMLNode {
      let fields: [(String, YAMLNode)] = [
        ("name", .text(scheme)), ("hostname", .text(host)), ("port", .number(Int(port))),
        ("protocol", .text(scheme.uppercased())),
      ]
      return .map(fields + more)
    }
    func route(_ own: String, at listener: String, _ rule: (String, YAMLNode)) -> String {
      let parent = YAMLNode.map([("name", .text(name)), ("sectionName", .text(listener))])
      return Self.document(
        .httpRoute, own, in: namespace,
        [("parentRefs", .list([parent])), ("hostnames", .list([.text(host)])), ("rules", .list([.map([rule])]))])
    }
    let secret = YAMLNode.text("\(name)-tls")
    let tls = YAMLNode.map([("certificateRefs", .list([.map([("name", secret)])]))])
    var gateway: [(String, YAMLNode)] = [
      ("gatewayClassName", .text(GatewayAPI.className)),
      ("listeners", .list([listener("http", plainPort), listener("https", securePort, [("tls", tls)])])),
    ]
    if !addresses.isEmpty { gateway.append(("addresses", .list(addresses.map { .map([("value", .text($0))]) }))) }
    var target: [(String, YAMLNode)] = [("scheme", .text("https")), ("statusCode", .number(301))]
    if securePort != 443 { target.append(("port", .number(Int(securePort)))) }
    let redirect = YAMLNode.map([("type", .text("RequestRedirect")), ("requestRedirect", .map(target))])
    let backend = YAMLNode.map([("name", .text(service)), ("port", .number(Int(port)))])
    let reference = YAMLNode.map([("kind", .text(issuer.kind.rawValue)), ("name", .text(issuer.name))])
    return [
      Self.document(
        .certificate, name, in: namespace,
        [("secretName", secret), ("dnsNames", .list([.text(host)])), ("issuerRef", reference)],
        annotations: attempt.map { [("mesh-node.io/retried-before", .text(CertificateReport.time($0)))] } ?? []),
      Self.document(.kubernetesGateway, name, in: namespace, gateway),
      route(name, at: "https", ("backendRefs", .list([backend]))),
      route("\(name).redirect", at: "http", ("filters", .list([redirect]))),
    ]
  }

  private static func document(
    _ kind: ObjectKind, _ name: String, in namespace: String?, _ spec: [(String, YAMLNode)],
    annotations: [(String, YAMLNode)] = []
  ) -> String {
    var metadata: [(String, YAMLNode)] = [("name", .text(name))]
    if let namespace { metadata.append(("namespace", .text(namespace))) }
    metadata.append(("labels", .map([(label.key, .text(label.value))])))
    if !annotations.isEmpty { metadata.append(("annotations", .map(annotations))) }
    return YAMLNode.map([
      ("apiVersion", .text(kind.apiVersion)), ("kind", .text(kind.documentKind)), ("metadata", .map(metadata)),
      ("spec", .map(spec)),
    ]).yaml
  }
}
