import Primitives

extension GatewayAPI.GatewayClass: FieldDecodable {
  init(_ fields: inout Fields) {
    controllerName = fields.requiredString("controllerName")
    _ = fields.string("description")
    parameters = fields.parameters("Gateways of this class")
    fields.note("parametersRef", "no parameter is read")
    if !controllerName.isEmpty && !controllerName.utf8.contains(ASCII.slash) {
      fields.error("controllerName", "must be of the form domain/path")
    }
  }
}

extension GatewayAPI.Gateway: FieldDecodable {
  init(_ fields: inout Fields) {
    if fields.hasForeign("servers") {
      fields.error("", "this describes a Gateway of Istio", hint: "did you mean apiVersion: \(ObjectKind.gateway.apiVersion)?")
      fields.ignore("selector", "servers")
    }
    className = fields.requiredString("gatewayClassName")
    listeners = fields.list("listeners")
    addresses = fields.list("addresses")
    let allowed = fields.object("allowedListeners") { $0.object("namespaces") as GatewayAPI.NamespaceFields? }
    allowedListeners = allowed?.selection ?? .none
    let infrastructure = fields.object("infrastructure") {
      (labels: $0.stringMap("labels"), annotations: $0.stringMap("annotations"), parameters: $0.parameters("the Gateway"))
    }
    labels = infrastructure?.labels ?? [:]
    annotations = infrastructure?.annotations ?? [:]
    parameters = infrastructure?.parameters
    let tls: TLS? = fields.object("tls")
    backendCertificate = tls?.backend
    frontend = tls?.frontend ?? GatewayAPI.FrontendTLS(byDefault: nil, ports: [:])
    for (index, address) in addresses.enumerated() where !address.isSupported {
      fields.report.warning(
        (fields.path / "addresses")[index] / "type", "addresses of type \(address.type.prefix(80)) are not known here",
        hint:
          "the Gateway is not served while it asks for one; write an IPAddress, or as a Hostname the name of a gateway's Service"
      )
    }
    fields.note("defaultScope", "routes name their Gateways")
    if listeners.isEmpty && !fields.report.hasErrors { fields.error("listeners", "a Gateway needs at least one listener") }
    GatewayAPI.Listener.check(listeners, &fields)
  }

  private struct TLS: FieldDecodable {
    let backend: GatewayAPI.ObjectReference?
    let frontend: GatewayAPI.FrontendTLS?
    init(_ fields: inout Fields) {
      backend = fields.object("backend") { $0.reference("clientCertificateRef", kind: "Secret") }
      frontend = fields.object("frontend")
    }
  }
}

extension Fields {
  /// Reads `parametersRef`. If it refers to something unknown, its owner is not accepted.
  fileprivate mutating func parameters(_ owner: String) -> GatewayAPI.ObjectReference? {
    let reference = object("parametersRef") {
      GatewayAPI.ObjectReference(
        group: $0.string("group") ?? "", kind: $0.string("kind") ?? "", namespace: $0.text("namespace"),
        name: $0.string("name") ?? "", sectionName: nil, port: nil)
    }
    guard let reference else { return nil }
    if !reference.group.isEmpty || reference.kind != "ConfigMap" {
      report.warning(
        path / "parametersRef", "parameters are in a ConfigMap, and a \(reference.kind.prefix(80)) is not known here",
        hint: "\(owner) will not be served")
    }
    return reference
  }
}

extension GatewayAPI.FrontendTLS: FieldDecodable {
  init(_ fields: inout Fields) {
    func validation(_ setting: inout Fields) -> GatewayAPI.ClientValidation? { setting.object("validation") }
    byDefault = fields.required("default", validation)
    let list: [(UInt16, GatewayAPI.ClientValidation?)] = fields.list("perPort") {
      ($0.requiredPort("port"), $0.required("tls", validation))
    }
    ports = Dictionary(list) { first, _ in first }
  }
}

extension GatewayAPI.ClientValidation: FieldDecodable {
  private enum Mode: String, CaseIterable {
    case validOnly = "AllowValidOnly"
    case fallback = "AllowInsecureFallback"
  }
  init(_ fields: inout Fields) {
    authorities = fields.references("caCertificateRefs", kind: "ConfigMap")
    allowsInsecureFallback = (fields.name("mode") as Mode?) == .fallback
  }
}

extension GatewayAPI.Address: FieldDecodable {
  init(_ fields: inout Fields) {
    type = fields.string("type") ?? "IPAddress"
    value = fields.string("value") ?? ""
    if type == "IPAddress" && !value.isEmpty && !AddressForm.isAddress(value) {
      fields.error("value", "'\(value.prefix(80))' is not an IP address")
    }
  }
}

extension GatewayAPI.Listener: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.requiredString("name")
    let host = fields.text("hostname")
    hostname = host?.lowercased()
    port = fields.requiredPort("port")
    `protocol` = fields.requiredString("protocol")
    tls = fields.object("tls")
    let allowed: AllowedRoutes? = fields.object("allowedRoutes")
    allowedNamespaces = allowed?.namespaces ?? .same
    allowedKinds = allowed?.kinds ?? []
    if !name.isEmpty && !NameForm.isSubdomain(name) { fields.error("name", "'\(name.prefix(80))' is not a section name") }
    if let host, !GatewayAPI.isHostname(host) {
      fields.error("hostname", "'\(host.prefix(80))' is not a host name, or '*.' and one")
    }
    if fields.report.hasErrors { return }
    switch `protocol` {
    case "HTTP", "TCP", "UDP":
      if tls != nil { fields.error("tls", "tls must not be specified for protocols ['HTTP', 'TCP', 'UDP']") }
      if host != nil && `protocol` != "HTTP" {
        fields.error("hostname", "hostname must not be specified for protocols ['TCP', 'UDP']")
      }
    case "HTTPS":
      if tls?.isPassthrough == true { fields.error("tls", "tls mode must be Terminate for protocol HTTPS") }
      if tls == nil { fields.error("tls", "required for protocol HTTPS") }
    case "TLS":
      if tls == nil { fields.error("tls", "tls mode must be set for protocol TLS") }
    default: break
    }
  }

  private struct AllowedRoutes: FieldDecodable {
    let namespaces: GatewayAPI.NamespaceSelection?
    let kinds: [GatewayAPI.RouteKind]
    init(_ fields: inout Fields) {
      namespaces = (fields.object("namespaces") as GatewayAPI.NamespaceFields?)?.selection
      kinds = fields.list("kinds")
      if kinds.count > 8 { fields.error("kinds", "at most 8 kinds") }
    }
  }

  /// Listeners of one object: names, and (port, protocol, hostname), are unique.
  static func check(_ listeners: [Self], _ fields: inout Fields) {
    if listeners.count > 64 { fields.error("listeners", "at most 64 listeners") }
    for (index, listener) in listeners.enumerated() {
      let path = (fields.path / "listeners")[index]
      if listeners[..<index].contains(where: { $0.name == listener.name }) {
        fields.report.error(path / "name", "Listener name must be unique within the Gateway")
      }
      if listeners[..<index].contains(where: { $0.isSame(listener) }) {
        fields.report.error(path, "Combination of port, protocol and hostname must be unique for each listener")
      }
    }
  }

  private func isSame(_ other: Self) -> Bool {
    port == other.port && `protocol` == other.`protocol` && hostname == other.hostname
  }
}

extension GatewayAPI.RouteKind: FieldDecodable {
  init(_ fields: inout Fields) {
    group = fields.string("group") ?? GatewayAPI.group
    kind = fields.requiredString("kind")
  }
}

extension GatewayAPI.ListenerTLS: FieldDecodable {
  private enum Mode: String, CaseIterable {
    case terminate = "Terminate"
    case passthrough = "Passthrough"
  }
  init(_ fields: inout Fields) {
    isPassthrough = (fields.name("mode") as Mode?) == .passthrough
    certificates = fields.references("certificateRefs", kind: "Secret")
    let options = fields.stringMap("options")
    isIstioMutual = !isPassthrough && options[Self.modeOption] == "ISTIO_MUTUAL"
    isMutual = options[Self.modeOption] == "MUTUAL"
    if isMutual, isPassthrough { fields.report.errorSparingStored(fields.path / "options", "MUTUAL needs the mode Terminate") }
    isAutoPassthrough = isPassthrough && options[Self.protocolOption] == "auto-passthrough"
    let understoodOptions: Int = isMutual || isIstioMutual || isAutoPassthrough ? 1 : 0
    if options.count > understoodOptions {
      fields.report.notEnforced(
        fields.path / "options",
        "only \(Self.modeOption): MUTUAL or ISTIO_MUTUAL and \(Self.protocolOption): auto-passthrough are known")
    }
    if !isPassthrough && certificates.isEmpty && !fields.has("options") && !fields.report.hasErrors {
      fields.error("certificateRefs", "certificateRefs or options must be specified when mode is Terminate")
    }
  }
}

extension GatewayAPI {
  struct NamespaceFields: FieldDecodable {
    let selection: NamespaceSelection?
    private enum From: String, CaseIterable {
      case all = "All"
      case same = "Same"
      case selector = "Selector"
      case none = "None"
    }
    init(_ fields: inout Fields) {
      let selector: Selector? = fields.object("selector")
      switch fields.name("from") as From? {
      case .all: selection = .all
      case .same: selection = .same
      case .none?: selection = NamespaceSelection.none
      case .selector: selection = .selector(selector ?? Selector(labels: [:], expressions: []))
      case nil: selection = nil
      }
    }
  }

  /// Whether the text is a lower-case DNS name, optionally prefixed with `*.`. IP addresses are not allowed.
  static func isHostname(_ text: String) -> Bool {
    let name = text.hasPrefix("*.") ? String(text.dropFirst(2)) : text
    return NameForm.isSubdomain(name) && !AddressForm.isAddress(name)
  }
}

extension GatewayAPI.Selector: FieldDecodable {
  init(_ fields: inout Fields) {
    labels = fields.stringMap("matchLabels")
    expressions = fields.list("matchExpressions")
  }
}

extension LabelRequirement: FieldDecodable {
  init(_ fields: inout Fields) {
    key = fields.requiredString("key")
    operation = fields.name("operator") ?? .exists
    values = fields.strings("values")
    if !fields.has("operator") { fields.error("operator", "required") }
    let takesValues = operation == .isIn || operation == .isNotIn
    let hasValues: Bool = !values.isEmpty
    if takesValues != hasValues, fields.has("operator") {
      fields.error("values", takesValues ? "required for \(operation.rawValue)" : "must be empty for \(operation.rawValue)")
    }
  }
}

extension GatewayAPI.ListenerSet: FieldDecodable {
  init(_ fields: inout Fields) {
    parent =
      fields.reference("parentRef", kind: "Gateway", group: GatewayAPI.group)
      ?? GatewayAPI.ObjectReference(group: GatewayAPI.group, kind: "Gateway", name: "")
    listeners = fields.list("listeners")
    if parent.name.isEmpty && !fields.report.hasErrors { fields.error("parentRef", "required") }
    if listeners.isEmpty && !fields.report.hasErrors { fields.error("listeners", "at least one listener is required") }
    GatewayAPI.Listener.check(listeners, &fields)
  }
}

extension GatewayAPI.ReferenceGrant: FieldDecodable {
  init(_ fields: inout Fields) {
    from = fields.list("from")
    to = fields.list("to")
    if fields.report.hasErrors { return }
    if from.isEmpty { fields.error("from", "required") }
    if to.isEmpty { fields.error("to", "required") }
  }
}

extension GatewayAPI.ReferenceGrant.From: FieldDecodable {
  init(_ fields: inout Fields) {
    group = fields.string("group") ?? ""
    kind = fields.requiredString("kind")
    namespace = fields.requiredString("namespace")
  }
}

extension GatewayAPI.ReferenceGrant.To: FieldDecodable {
  init(_ fields: inout Fields) {
    group = fields.string("group") ?? ""
    kind = fields.requiredString("kind")
    name = fields.text("name")
  }
}

extension GatewayAPI.BackendTLSPolicy: FieldDecodable {
  init(_ fields: inout Fields) {
    targets = fields.references("targetRefs", kind: "Service")
    let validation: Validation? = fields.required("validation")
    authorities = validation?.authorities ?? []
    usesSystemAuthorities = validation?.usesSystem ?? false
    hostname = validation?.hostname ?? ""
    alternativeNames = validation?.names ?? []
    if !fields.stringMap("options").isEmpty { fields.report.notEnforced(fields.path / "options", "no option is known") }
    if targets.isEmpty && !fields.report.hasErrors { fields.error("targetRefs", "required") }
  }

  private struct Validation: FieldDecodable {
    let authorities: [GatewayAPI.ObjectReference]
    let usesSystem: Bool
    let hostname: String
    let names: [String]
    init(_ fields: inout Fields) {
      authorities = fields.references("caCertificateRefs", kind: "ConfigMap")
      let wellKnown = fields.text("wellKnownCACertificates")
      usesSystem = wellKnown == "System"
      hostname = fields.requiredString("hostname").lowercased()
      names = (fields.list("subjectAltNames") as [AlternativeName]).map(\.value)
      if fields.report.hasErrors { return }
      let hasReferences: Bool = !authorities.isEmpty
      let hasWellKnown: Bool = wellKnown != nil
      if hasReferences == hasWellKnown {
        fields.error("caCertificateRefs", "exactly one of caCertificateRefs or wellKnownCACertificates must be set")
      }
    }
  }
  private struct AlternativeName: FieldDecodable {
    let value: String
    private enum Kind: String, CaseIterable {
      case hostname = "Hostname"
      case uri = "URI"
    }
    init(_ fields: inout Fields) {
      let kind = fields.name("type") as Kind?
      let hostname = fields.text("hostname")
      let uri = fields.text("uri")
      value = (kind == .uri ? uri : hostname) ?? ""
      if value.isEmpty && !fields.report.hasErrors { fields.error("type", "needs the value that it names") }
    }
  }
}

extension Fields {
  /// Accepts a field that has no effect, and reports that if the field is present.
  mutating func note(_ name: String, _ consequence: String) {
    if has(name) { report.notEnforced(path / name, consequence) }
  }
}

extension Fields {
  /// Reads an object reference, with `kind` and `group` as the defaults.
  mutating func reference(_ name: String, kind: String, group: String = "") -> GatewayAPI.ObjectReference? {
    object(name) { $0.asReference(kind: kind, group: group) }
  }

  mutating func references(_ name: String, kind: String, group: String = "") -> [GatewayAPI.ObjectReference] {
    list(name) { $0.asReference(kind: kind, group: group) }
  }

  /// Reads this mapping itself as a reference. The kind and the group count where none is written.
  mutating func asReference(kind: String, group: String = "") -> GatewayAPI.ObjectReference {
    GatewayAPI.ObjectReference(
      group: string("group") ?? group, kind: text("kind") ?? kind, namespace: text("namespace"), name: requiredString("name"),
      sectionName: text("sectionName"), port: port("port"))
  }
}
