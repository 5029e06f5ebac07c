import Primitives

/// A stored object for display. It is not validated again, since lists have thousands and each was validated on admission.
public struct ShownObject {
  /// JSON with sorted keys; without the values of a Secret.
  private let canonical: [UInt8]
  public let labels: [String: String]
  /// `metadata.generation`
  public let generation: Int
  /// When the spec last changed, in Unix seconds. Nil for objects stored by versions that did not record it.
  public let changed: Int64?

  /// Reads the bytes that `MeshObject.stored` returned. Returns nil if this version cannot read them.
  public init?(canonical: [UInt8]) {
    guard let head = Self.head(of: canonical), let metadata = head["metadata"] else { return nil }
    let isSecret = DocumentTree(head)["kind"].text == "Secret"
    guard let shown = Self.redacted(canonical, isSecret: isSecret) else { return nil }
    self.canonical = shown
    let stamp = ObjectStamp(of: head)
    generation = stamp.generation
    changed = stamp.changed
    var labels: [String: String] = [:]
    if case .mapping(let entries)? = metadata["labels"]?.value {
      for entry in entries { if case .string(let text) = entry.value.value { labels[entry.key] = text } }
    }
    self.labels = labels
  }

  private static func redacted(_ canonical: [UInt8], isSecret: Bool) -> [UInt8]? {
    isSecret ? (try? MeshObject.decode(canonical: canonical))?.canonical : canonical
  }

  /// The object alone as YAML that can be applied again; nil when this version cannot read it.
  public static func yaml(canonical: [UInt8], kind: ObjectKind) -> [UInt8]? {
    redacted(canonical, isSecret: kind == .secret).map { yaml($0, status: nil) }
  }

  /// Parses only the kind and metadata at the start of the canonical JSON.
  private static func head(of canonical: [UInt8]) -> YAMLNode? {
    var reader = JSONReader(canonical, depthMax: ConfigLimits.depthMax)
    var entries: [(String, YAMLNode)] = []
    do {
      guard try reader.next() == .beginObject else { return nil }
      while entries.last?.0 != "metadata", case .name(let name)? = try reader.next() {
        guard name == "kind" || name == "metadata" else {
          try reader.skipValue()
          continue
        }
        if let value = try JSONSource.value(&reader) { entries.append((name, value)) }
      }
    } catch { return nil }
    return .map(entries)
  }

  /// YAML that can be applied again, with the status that the mesh gives the object.
  public func yaml(status: YAMLNode?) -> String { String(decoding: Self.yaml(canonical, status: status), as: UTF8.self) }

  /// Converts canonical JSON to YAML, without the metadata that the mesh stamps on it, and with `status` as the last field.
  private static func yaml(_ canonical: [UInt8], status: YAMLNode?) -> [UInt8] {
    var reader = JSONReader(canonical, depthMax: ConfigLimits.depthMax)
    var writer = YAMLWriter()
    var depth = 0
    var isMetadata = false
    while let event = try? reader.next() {
      switch event {
      case .beginObject, .beginArray: depth += 1
      case .end: depth -= 1
      case .name(let name) where depth == 1: isMetadata = name == "metadata"
      case .name(let name) where depth == 2 && isMetadata && ObjectStamp.isOwn(name):
        try? reader.skipValue()
        continue
      default: break
      }
      if depth == 0, let status {
        writer.write(.name("status"))
        status.write(to: &writer)
      }
      writer.write(event)
    }
    return writer.finished()
  }

  /// Returns the object as JSON that can be applied again, with its status.
  public func json(status: YAMLNode?) -> String {
    guard let document = YAMLParser.parse(canonical).documents.first, case .mapping(let entries) = document.value else {
      return ""
    }
    let start = document.position
    let shown = entries.map { entry in
      guard entry.key == "metadata", case .mapping(let metadata) = entry.value.value else { return entry }
      let own = metadata.filter { !ObjectStamp.isOwn($0.key) }
      return YAMLEntry(key: entry.key, position: start, value: YAMLNode(.mapping(own), at: start))
    }
    let added = status.map { [YAMLEntry(key: "status", position: start, value: $0)] } ?? []
    return String(decoding: JSONText.canonical(YAMLNode(.mapping(shown + added), at: start)), as: UTF8.self)
  }
}

extension ObjectKind {
  /// Whether the mesh enforces every object of this kind. For other kinds, that depends on the object's content.
  public var isAlwaysEnforced: Bool {
    switch self {
    case .securityPolicy: false
    case .virtualService, .destinationRule, .gateway, .serviceEntry, .workloadEntry, .sidecar, .gatewayClass,
      .kubernetesGateway,
      .listenerSet, .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .referenceGrant, .backendTLSPolicy, .service,
      .serviceAccount, .namespace, .secret, .configMap, .endpoints, .endpointSlice, .ingressClass, .canary, .serviceExport:
      true
    case .ipAddressPool, .l2Advertisement: false
    case .issuer, .clusterIssuer, .certificate: false
    case .workloadGroup, .proxyConfig, .envoyFilter, .peerAuthentication, .authorizationPolicy, .requestAuthentication,
      .telemetry, .wasmPlugin, .trafficExtension, .ingress, .udpRoute, .backendTrafficPolicy:
      false
    }
  }
}
