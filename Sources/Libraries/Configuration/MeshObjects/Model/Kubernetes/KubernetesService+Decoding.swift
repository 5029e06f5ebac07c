import Primitives

extension KubernetesService: FieldDecodable {
  init(_ fields: inout Fields) {
    ports = fields.list("ports")
    selector = fields.stringMap("selector", nested: "a Service's labels stand right below selector")
    let addresses = fields.strings("clusterIPs") + [fields.string("clusterIP") ?? ""]
    isHeadless = addresses.contains("None")
    clusterIPs = Array(Set(addresses.filter { AddressForm.isAddress($0) }.map(AddressForm.canonical))).sorted()
    let type = fields.text("type") ?? Self.types[0]
    if !Self.types.contains(type) {
      let nearest = Spelling.nearest(to: type, among: Self.types).map { "did you mean '\($0)'?" }
      fields.report.errorUnlessStored(
        fields.path / "type", "'\(type.prefix(60))' is not one of \(Self.types.joined(separator: ", "))", hint: nearest)
    }
    let external = fields.string("externalName")
    externalName = type == "ExternalName" ? external.map(Self.canonical(externalName:)) : nil
    if externalName != nil, let external, !NameForm.isHost(external.lowercased()) {
      fields.error("externalName", "'\(external.prefix(80))' is not a host name")
    }
    if ports.isEmpty, externalName == nil, !addresses.contains("None"), !fields.report.hasErrors {
      fields.report.warning(fields.path / "ports", "without ports nobody can call it", hint: "write - port: with a number")
    }
    trafficDistribution = fields.text("trafficDistribution")
    isSticky = !fields.isZero("sessionAffinity") && (fields.name("sessionAffinity") as SessionAffinity?) == .clientIP
    let config: SessionAffinityConfig? = fields.object("sessionAffinityConfig")
    if config?.hasTimeout == true && !isSticky {
      fields.error("sessionAffinityConfig", "belongs to sessionAffinity: ClientIP")
    }
    publishesNotReadyAddresses = fields.bool("publishNotReadyAddresses") ?? false
    let families = fields.strings("ipFamilies")
    let policy = fields.string("ipFamilyPolicy")
    wantsIPv6 = families.contains("IPv6") || policy == "PreferDualStack" || policy == "RequireDualStack"
    // Ignore unknown fields: Kubernetes keeps extending this schema, and the other fields do not affect the mesh.
    fields.ignoreUnread()
  }

  static func canonical(externalName name: String) -> String {
    (name.hasSuffix(".") ? name.dropLast() : name[...]).lowercased()
  }

  private static let types = ["ClusterIP", "NodePort", "LoadBalancer", "ExternalName"]
}

extension Fields {
  /// Whether a field has `0` or `""`, which Go's clients write where it is not set.
  fileprivate mutating func isZero(_ name: String) -> Bool {
    switch value(name)?.value {
    case .int(0), .string(""): true
    default: false
    }
  }
}

private enum SessionAffinity: String, CaseIterable {
  case none = "None"
  case clientIP = "ClientIP"
}

/// The affinity timeout. This mesh picks the endpoint by client address alone, so affinity outlasts any timeout while the
/// endpoints stay the same.
private struct SessionAffinityConfig: FieldDecodable {
  var hasTimeout = false
  init(_ fields: inout Fields) {
    hasTimeout = fields.object("clientIP") { $0.int("timeoutSeconds", in: 1...86_400) } != nil
    fields.ignoreUnread()
  }
}

extension KubernetesService.Port: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.string("name") ?? ""
    port = fields.requiredPort("port")
    targetPort = fields.isZero("targetPort") ? nil : fields.intOrString("targetPort")
    appProtocol = fields.text("appProtocol")
    let written = KubernetesService.Transport(rawValue: fields.text("protocol") ?? "TCP")
    transport = written ?? .tcp
    if written == nil { fields.error("protocol", "must be TCP, UDP or SCTP") }
    fields.ignoreUnread()
  }
}
