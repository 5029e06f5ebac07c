import Primitives

/// Generates the objects that `mesh-node expose` writes to publish a service over HTTPS under a host name.
public struct Exposure: Sendable {
  struct Document {
    let key: ObjectKey
    let tree: YAMLNode

    var object: MeshObject? { ChangeSet([ConfigSource(name: "expose", text: tree.yaml)]).objects.first }
  }

  /// The kind of backend that `service` refers to.
  public enum TargetKind: Sendable {
    case service
    /// A host of the mesh, such as that of a ServiceEntry.
    case hostname
    /// An IP address or a name of the DNS, which gets a ServiceEntry.
    case address
    /// Another exposed host, to which clients are sent.
    case redirect
  }

  /// The label on objects that `expose` may overwrite. A Gateway with this label also sets the forwarded headers.
  static let label: (key: String, value: String) = ("app.kubernetes.io/created-by", "mesh-node-expose")
  /// The headers that pass the user's identity to the application. Clients may not send them to a host that has a login.
  static let claimHeaders: [(header: String, claim: String)] = [
    ("x-user", "sub"), ("x-email", "email"), ("x-groups", "groups"),
  ]
  static let retryAnnotation: String = "mesh-node.io/retried-before"
  /// The most bytes of an object name derived from the host, leaving room for the suffixes of gateways and Secrets.
  private static let stemBytesMax: Int = 40

  public var namespace: String
  public var service: String
  public var kind: TargetKind = .service
  public var port: UInt16
  /// For a loopback address, the node whose host it means.
  public var node: String?
  /// Whether the address's ServiceEntry is named after `node`, because the same address of another host has the usual name.
  var isNamedAfterNode: Bool = false
  /// The path prefix that is routed to the target. Nil means all paths that no other rule matches.
  public var path: String?
  public var options = HostOptions()
  /// Nil where the user supplies the certificates.
  public var issuer: ObjectKey?
  public var plainPort: UInt16 = 80
  public var securePort: UInt16 = 443
  public var addresses: [String] = []

  public init(namespace: String, service: String, port: UInt16, issuer: ObjectKey?) {
    self.namespace = namespace
    self.service = service
    self.port = port
    self.issuer = issuer
  }

  private var entryName: String {
    let place: String = service.replacing(":", with: "-") + (isNamedAfterNode ? ".\(node ?? "")" : "")
    return "to-\(Self.name(of: place))-\(port)"
  }

  var backendHost: String { kind == .address ? entryName + Self.entryDomain(of: namespace) : service }

  /// The domain suffix of generated ServiceEntry hosts, which only gateways may call.
  package static let entryDomain: String = ".expose.internal"

  static func entryDomain(of namespace: String) -> String { ".\(namespace)\(entryDomain)" }

  /// Returns the ServiceEntry for a backend given as an address. Hosts with the same backend share it.
  func entry(in place: String) -> Document? {
    guard kind == .address else { return nil }
    let own = YAMLNode.map([("number", .number(Int(port))), ("name", .text("http")), ("protocol", .text("HTTP"))])
    let resolution = AddressForm.isAddress(service) ? "STATIC" : "DNS"
    var endpoint: [(String, YAMLNode)] = [("address", .text(service))]
    if let node { endpoint.append(("labels", .map([(Self.nodeLabel, .text(node))]))) }
    return Self.document(
      .serviceEntry, place == namespace ? entryName : "\(entryName).\(namespace)", in: place,
      [
        ("hosts", .texts([backendHost])),
        ("exportTo", .texts([namespace, GatewayDefinition.defaultNamespace].removingRepeats())),
        ("ports", .list([own])), ("resolution", .text(resolution)),
        ("endpoints", .list([.map(endpoint)])),
      ])
  }

  /// The label of an endpoint that only the named node calls.
  package static let nodeLabel: String = "mesh-node.io/node"

  /// Whether an address or a name leads to another host on each node.
  public static func meansOwnHost(_ address: String) -> Bool {
    AddressForm.isLoopback(address) || NodePorts.isEveryAddress(address)
      || address.lowercased().split(separator: ".").last == "localhost"
  }

  /// The `ADDRESS:PORT` of a ServiceEntry that `expose` wrote for a loopback address without naming its node, as 0.6.0 did.
  package static func targetOnEveryHost(of object: MeshObject) -> String? {
    guard hasWritten(object), case .serviceEntry(let entry) = object.spec, let port = entry.ports.first?.number,
      let endpoint = entry.endpoints.first(where: { meansOwnHost($0.address) && $0.labels[nodeLabel] == nil })
    else { return nil }
    return AddressForm.hostPort(endpoint.address, port)
  }

  package static func hasWritten(_ object: MeshObject) -> Bool { object.meta.labels[label.key] == label.value }

  /// The hosts of an Istio or Gateway API Gateway.
  package static func hosts(of gateway: MeshObject) -> [String] { HostListener.all(of: gateway).map(\.host) }

  public static func isHost(_ text: String) -> Bool {
    !AddressForm.isAddress(text) && CertManager.Certificate.isCertifiable(text)
  }

  /// The name for a host's objects. A hash is added if dashes would make it ambiguous, or if it is truncated.
  public static func name(of host: String) -> String {
    let stem = host.replacing("*", with: "wildcard").replacing(".", with: "-")
    guard stem.utf8.count > stemBytesMax || host.contains("-") || host.hasPrefix("*") else { return stem }
    return "\(stem.prefix(stemBytesMax))-\(String(FNV1a.hash(host.utf8) >> 40, radix: 16))"
  }

  /// A ClusterIssuer that solves ACME challenges at the gateways.
  ///
  /// - Parameter authorities: the PEM CA certificates that verify the ACME server.
  public static func clusterIssuer(_ name: String, server: HTTPURL, email: String?, authorities: [UInt8]?) -> String {
    var account: [(String, YAMLNode)] = [("server", .text(server.description))]
    if let email { account.append(("email", .text(email))) }
    if let authorities { account.append(("caBundle", .text(Base64.encode(authorities)))) }
    account.append(("privateKeySecretRef", .map([("name", .text("\(name)-account"))])))
    account.append(("solvers", .list([.map([("http01", .map([("gatewayHTTPRoute", .map([]))]))])])))
    return document(.clusterIssuer, name, in: nil, [("acme", .map(account))]).tree.yaml
  }

  /// A Certificate that no Gateway uses.
  ///
  /// - Parameter attempt: the time of a retry, in milliseconds since 1970. It ends the pause after a failed order.
  public static func certificate(
    _ name: String, in namespace: String, for hosts: [String], by issuer: ObjectKey, retrying attempt: Int64?
  ) -> String {
    certificateDocument(name, in: namespace, for: hosts, by: issuer, retrying: attempt).tree.yaml
  }

  private static func certificateDocument(
    _ name: String, in namespace: String, for hosts: [String], by issuer: ObjectKey, retrying attempt: Int64?
  ) -> Document {
    let reference = YAMLNode.map([("kind", .text(issuer.kind.rawValue)), ("name", .text(issuer.name))])
    let time = attempt.map { UTCTime.preciseText(milliseconds: UInt64(clamping: $0)) }
    return document(
      .certificate, name, in: namespace,
      [("secretName", .text("\(name)-tls")), ("dnsNames", .texts(hosts)), ("issuerRef", reference)],
      annotations: time.map { [(retryAnnotation, .text($0))] } ?? [])
  }

  /// The documents that a first run of `expose` writes for the host.
  public func documents(for host: String) -> [String] { objects(for: host).map(\.tree.yaml) }

  /// - Parameters:
  ///   - place: the namespace of the Certificate, where that is not the host's.
  ///   - attempt: the time of a retry, in milliseconds since 1970. As an annotation it changes the Certificate, which ends the
  ///     pause after a failed order.
  func objects(for host: String, certifiedIn place: String? = nil, retrying attempt: Int64? = nil) -> [Document] {
    let name = Self.name(of: host)
    guard let issuer else { return gatewayAndRoutes(name, host) }
    let certificate = Self.certificateDocument(name, in: place ?? namespace, for: [host], by: issuer, retrying: attempt)
    return [certificate] + gatewayAndRoutes(name, host)
  }

  private func gatewayAndRoutes(_ name: String, _ host: String) -> [Document] {
    func listener(_ scheme: String, _ port: UInt16, tls: YAMLNode? = nil) -> YAMLNode {
      HostListener(name: scheme, protocol: scheme.uppercased(), port: port, host: host).tree(tls: tls)
    }
    func route(_ own: String, at listener: String, _ rule: YAMLNode) -> Document {
      let parent = YAMLNode.map([("name", .text(name)), ("sectionName", .text(listener))])
      return Self.document(
        .httpRoute, own, in: namespace,
        [("parentRefs", .list([parent])), ("hostnames", .list([.text(host)])), ("rules", .list([rule]))])
    }
    let tls = YAMLNode.map([("certificateRefs", .list([.map([("name", .text("\(name)-tls"))])]))])
    var gateway: [(String, YAMLNode)] = [
      ("gatewayClassName", .text(GatewayAPI.className)),
      ("listeners", .list([listener("http", plainPort), listener("https", securePort, tls: tls)])),
    ]
    if !addresses.isEmpty { gateway.append(("addresses", .list(addresses.map { .map([("value", .text($0))]) }))) }
    var target: [(String, YAMLNode)] = [("scheme", .text("https")), ("statusCode", .number(308))]
    if securePort != 443 { target.append(("port", .number(Int(securePort)))) }
    let redirect = YAMLNode.map([("type", .text("RequestRedirect")), ("requestRedirect", .map(target))])
    return [
      Self.document(.kubernetesGateway, name, in: namespace, gateway),
      route(name, at: "https", ExposedRoute(self).firstRule),
      route("\(name).redirect", at: "http", .map([("filters", .list([redirect]))])),
    ]
  }

  static func document(
    _ kind: ObjectKind, _ name: String, in namespace: String?, _ spec: [(String, YAMLNode)],
    annotations: [(String, YAMLNode)] = []
  ) -> Document {
    var metadata: [(String, YAMLNode)] = [("name", .text(name))]
    if let namespace { metadata.append(("namespace", .text(namespace))) }
    metadata.append(("labels", .map([(label.key, .text(label.value))])))
    if !annotations.isEmpty { metadata.append(("annotations", .map(annotations))) }
    let tree: YAMLNode = .map([
      ("apiVersion", .text(kind.apiVersion)), ("kind", .text(kind.documentKind)), ("metadata", .map(metadata)),
      ("spec", .map(spec)),
    ])
    return Document(key: ObjectKey(kind: kind, namespace: namespace ?? "", name: name), tree: tree)
  }
}
