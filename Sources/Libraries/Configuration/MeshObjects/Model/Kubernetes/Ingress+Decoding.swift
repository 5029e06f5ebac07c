import Primitives

/// The fields of an Ingress, decoded with its metadata because the class annotation affects what the spec may contain.
struct IngressFields: FieldDecodable {
  let value: Ingress

  init(_ fields: inout Fields) {
    let annotated = fields.object("metadata") { metadata -> String? in
      metadata.ignoreOthers()
      return metadata.stringMap("annotations")[Ingress.classAnnotation]
    }
    if !fields.has("spec") { fields.error("spec", "required") }
    var spec: Ingress = fields.object("spec") ?? Ingress(className: nil, defaultBackend: nil, tls: [], rules: [])
    if let annotated { spec.className = annotated }
    value = spec
    fields.ignore("apiVersion", "kind", "status")
  }
}

extension Ingress: FieldDecodable {
  init(_ fields: inout Fields) {
    className = fields.text("ingressClassName")
    defaultBackend = fields.object("defaultBackend", Self.readBackend)
    tls = fields.list("tls")
    rules = fields.list("rules")
    if rules.isEmpty && defaultBackend == nil && !fields.report.hasErrors {
      fields.error("rules", "an Ingress needs rules or a defaultBackend")
    }
  }
}

extension Ingress.TLS: FieldDecodable {
  init(_ fields: inout Fields) {
    hosts = fields.strings("hosts")
    secretName = fields.text("secretName")
    for host in hosts where !NameForm.isWildcardHost(host) || host == "*" {
      fields.error("hosts", "'\(host.prefix(80))' is not a host name")
    }
  }
}

extension Ingress.Rule: FieldDecodable {
  init(_ fields: inout Fields) {
    host = (fields.text("host") ?? "").lowercased()
    paths = fields.object("http", Self.readPaths) ?? []
    if AddressForm.isAddress(host) {
      fields.error("host", "must be a DNS name, not an IP address")
    } else if !host.isEmpty, host == "*" || !NameForm.isWildcardHost(host) {
      fields.error("host", "'\(host.prefix(80))' is not a host name", hint: "leave it out for every host")
    }
  }

  private static func readPaths(_ fields: inout Fields) -> [Ingress.Path] {
    let paths: [Ingress.Path] = fields.list("paths")
    if paths.isEmpty && !fields.report.hasErrors { fields.error("paths", "required") }
    return paths
  }
}

extension Ingress.Path: FieldDecodable {
  init(_ fields: inout Fields) {
    path = fields.text("path") ?? ""
    if !fields.has("pathType") { fields.error("pathType", "required", hint: "write Prefix, Exact or ImplementationSpecific") }
    type = fields.name("pathType") ?? .implementationSpecific
    backend = fields.required("backend", Ingress.readBackend)
    if type != .implementationSpecific {
      if !path.hasPrefix("/") { fields.error("path", "must be an absolute path") }
      for part in ["//", "/./", "/../", "%2f", "%2F"] where path.contains(part) {
        fields.error("path", "must not contain '\(part)'")
      }
    }
  }
}

extension Ingress {
  fileprivate static func readBackend(_ fields: inout Fields) -> Backend? {
    let service: Service? = fields.object("service")
    if fields.has("resource") {
      fields.report.notEnforced(fields.path / "resource", "only Services are sent requests: those of this path get 404")
      if service != nil { fields.error("", "service and resource exclude each other") }
    } else if service == nil {
      fields.error("service", "required")
    }
    return service?.value
  }

  private struct Service: FieldDecodable {
    let value: Backend?
    init(_ fields: inout Fields) {
      let name = fields.requiredString("name")
      let port: Backend.Port? = fields.required("port", Ingress.readPort)
      value = port.map { Backend(service: name, port: $0) }
    }
  }

  private static func readPort(_ fields: inout Fields) -> Backend.Port? {
    let number = fields.port("number")
    let name = fields.text("name")
    if (number == nil) == (name == nil) && !fields.report.hasErrors { fields.error("", "write either number or name") }
    return number.map { .number($0) } ?? name.map { .name($0) }
  }
}

extension IngressClass: FieldDecodable {
  init(_ fields: inout Fields) {
    controller = fields.requiredString("controller")
    if fields.has("parameters"), controller == Ingress.istioController {
      fields.report.notEnforced(fields.path / "parameters", "no parameter is read")
    }
  }
}
