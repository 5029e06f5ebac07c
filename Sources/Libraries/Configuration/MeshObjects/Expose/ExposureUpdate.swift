/// Updates objects from an earlier run of `expose`. It changes only the fields that options set, so manual edits are kept.
struct ExposureUpdate {
  /// The ports of the host's Gateway. Each is nil if the Gateway or that listener does not exist.
  struct Ports {
    var plain: UInt16?
    var secure: UInt16?
  }

  /// Why an object cannot be updated.
  struct Obstacle: Error {
    let reason: String
  }

  let exposure: Exposure
  let host: String
  let former: Ports

  init(_ exposure: Exposure, host: String, gateway: MeshObject?) {
    let listeners: [HostListener] = gateway.map(HostListener.all) ?? []
    func port(_ scheme: String, wanted: UInt16) -> UInt16? {
      let own: [HostListener] = listeners.filter { $0.host == host && $0.protocol == scheme.uppercased() }
      return (own.first { $0.port == wanted } ?? own.first { $0.name == scheme } ?? own.first)?.port
    }
    self.exposure = exposure
    self.host = host
    former = Ports(plain: port("http", wanted: exposure.plainPort), secure: port("https", wanted: exposure.securePort))
  }

  /// Returns the stored object with the options applied.
  ///
  /// - Parameter fresh: the document that a first run of `expose` would write for this object.
  func updated(_ stored: MeshObject, like fresh: YAMLNode) throws(Obstacle) -> YAMLNode {
    let tree: YAMLNode = stored.tree
    switch stored.key.kind {
    case .certificate: return certificate(tree, like: fresh)
    case .kubernetesGateway where HostListener.all(of: stored).contains { $0.name == HostListener.closedName }: return fresh
    case .kubernetesGateway:
      return try listeners(tree, of: stored).changing(["spec"]) { Self.copying(["addresses"], from: fresh["spec"], to: $0) }
    case .httpRoute where stored.key.name == Exposure.name(of: host):
      return try ExposedRoute(exposure).updated(tree)
    default: return redirect(tree)
    }
  }

  static func issuer(_ stored: MeshObject, like fresh: YAMLNode) -> YAMLNode {
    stored.tree.changing(["spec", "acme"]) { copying(["server", "email", "caBundle"], from: fresh["spec"]?["acme"], to: $0) }
  }

  private static func copying(_ keys: [String], from source: YAMLNode?, to target: YAMLNode) -> YAMLNode {
    keys.reduce(target) { target, key in source?[key].map { target.setting(key, to: $0) } ?? target }
  }

  private func certificate(_ tree: YAMLNode, like fresh: YAMLNode) -> YAMLNode {
    let issued: YAMLNode = tree.changing(["spec"]) { Self.copying(["issuerRef"], from: fresh["spec"], to: $0) }
    guard let retry = fresh["metadata"]?["annotations"] else { return issued }
    return issued.changing(["metadata"]) { metadata in
      let annotations: YAMLNode = metadata["annotations"] ?? .map([])
      return metadata.setting("annotations", to: Self.copying([Exposure.retryAnnotation], from: retry, to: annotations))
    }
  }

  private func listeners(_ tree: YAMLNode, of gateway: MeshObject) throws(Obstacle) -> YAMLNode {
    guard former.secure != nil else { throw Obstacle(reason: "it has no HTTPS listener for \(host)") }
    let changed: [YAMLNode] = zip(tree.nodes(at: ["spec", "listeners"]), HostListener.all(of: gateway)).map { node, own in
      guard own.host == host else { return node }
      let isSecure: Bool = own.protocol == "HTTPS"
      guard isSecure || own.protocol == "HTTP", own.port == (isSecure ? former.secure : former.plain) else { return node }
      let port: YAMLNode = .number(Int(isSecure ? exposure.securePort : exposure.plainPort))
      return node.setting("port", to: port)
    }
    return tree.changing(["spec"]) { $0.setting("listeners", to: .list(changed)) }
  }

  // MARK: Redirects

  private var redirectPort: YAMLNode? { exposure.securePort == 443 ? nil : .number(Int(exposure.securePort)) }

  private func redirect(_ tree: YAMLNode) -> YAMLNode {
    guard former.secure != exposure.securePort else { return tree }
    return tree.changing(["spec", "rules", "filters", "requestRedirect"]) {
      DocumentTree($0)["scheme"].text == "https" ? $0.setting("port", to: redirectPort) : $0
    }
  }
}

extension MeshObject {
  var tree: YAMLNode { YAMLParser.parse(canonical).documents.first ?? .map([]) }
}
