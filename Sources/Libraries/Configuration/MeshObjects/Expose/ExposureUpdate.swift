/// Brings objects that `expose` wrote earlier in line with an exposure. It changes only the fields that options set, so edits stay.
struct ExposureUpdate {
  /// A port of the host's Gateway; nil where that has no such listener, or does not exist.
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
    let listeners: [GatewayWays.Listener] = gateway.map(GatewayWays.listeners) ?? []
    func port(_ scheme: String, wanted: UInt16) -> UInt16? {
      let own: [GatewayWays.Listener] = listeners.filter { $0.host == host && $0.protocol == scheme.uppercased() }
      return (own.first { $0.port == wanted } ?? own.first { $0.name == scheme } ?? own.first)?.port
    }
    self.exposure = exposure
    self.host = host
    former = Ports(plain: port("http", wanted: exposure.plainPort), secure: port("https", wanted: exposure.securePort))
  }

  /// The ports that change.
  var moves: [(from: UInt16, to: UInt16)] {
    [(former.plain, exposure.plainPort), (former.secure, exposure.securePort)].compactMap { old, new in
      old.flatMap { $0 == new ? nil : (from: $0, to: new) }
    }
  }

  /// - Parameter fresh: what a first run would write in its place.
  func updated(_ stored: MeshObject, like fresh: YAMLNode) throws(Obstacle) -> YAMLNode {
    let tree: YAMLNode = stored.tree
    switch stored.key.kind {
    case .certificate: return certificate(tree, like: fresh)
    case .kubernetesGateway:
      return try listeners(tree, of: stored).changing(["spec"]) { Self.copying(["addresses"], from: fresh["spec"], to: $0) }
    case .gateway: return try listeners(tree, of: stored)
    case .virtualService: return try istioRedirect(ExposedRoute(exposure).updated(tree))
    case .httpRoute where stored.key.name == Exposure.name(of: host):
      return try ExposedRoute(exposure).updated(tree)
    default: return redirect(tree)
    }
  }

  static func issuer(_ stored: MeshObject, like fresh: YAMLNode) -> YAMLNode {
    stored.tree.changing(["spec", "acme"]) { copying(["server", "email", "caBundle"], from: fresh["spec"]?["acme"], to: $0) }
  }

  /// Whether a rule of a VirtualService is the one that sends a whole port to HTTPS.
  static func isRedirect(_ rule: YAMLNode) -> Bool {
    let tree = DocumentTree(rule)
    return tree["redirect"]["scheme"].text == "https" && tree["match"].items.flatMap(\.entries).map(\.key) == ["port"]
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
    let isIstio: Bool = gateway.key.kind == .gateway
    let field: String = isIstio ? "servers" : "listeners"
    let all: [GatewayWays.Listener] = GatewayWays.listeners(of: gateway)
    let changed: [YAMLNode] = tree.nodes(at: ["spec", field]).enumerated().map { position, node in
      guard let own = all.first(where: { $0.position == position && $0.host == host }) else { return node }
      let isSecure: Bool = own.protocol == "HTTPS"
      guard isSecure || own.protocol == "HTTP", own.port == (isSecure ? former.secure : former.plain) else { return node }
      let port: YAMLNode = .number(Int(isSecure ? exposure.securePort : exposure.plainPort))
      return node.changing(isIstio ? ["port", "number"] : ["port"]) { _ in port }
    }
    return tree.changing(["spec"]) { $0.setting(field, to: .list(changed)) }
  }

  // MARK: Redirects

  private var redirectPort: YAMLNode? { exposure.securePort == 443 ? nil : .number(Int(exposure.securePort)) }

  private func redirect(_ tree: YAMLNode) -> YAMLNode {
    guard former.secure != exposure.securePort else { return tree }
    return tree.changing(["spec", "rules", "filters", "requestRedirect"]) {
      DocumentTree($0)["scheme"].text == "https" ? $0.setting("port", to: redirectPort) : $0
    }
  }

  private func istioRedirect(_ tree: YAMLNode) -> YAMLNode {
    tree.changing(["spec", "http"]) { rule in
      guard Self.isRedirect(rule) else { return rule }
      let moved: YAMLNode = rule.changing(["match", "port"]) { port in
        former.plain == nil || DocumentTree(port).number == former.plain.map { Int($0) }
          ? .number(Int(exposure.plainPort)) : port
      }
      guard former.secure != exposure.securePort else { return moved }
      return moved.changing(["redirect"]) {
        $0.setting("port", to: redirectPort).setting(
          "derivePort", to: redirectPort == nil ? .text("FROM_PROTOCOL_DEFAULT") : nil)
      }
    }
  }
}

extension MeshObject {
  var tree: YAMLNode { YAMLParser.parse(canonical).documents.first ?? .map([]) }
}
