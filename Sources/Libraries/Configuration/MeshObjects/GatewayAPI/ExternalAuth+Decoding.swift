extension GatewayAPI.ExternalAuth: FieldDecodable {
  private enum Spoken: String, CaseIterable {
    case http = "HTTP"
    case grpc = "GRPC"
  }

  init(_ fields: inout Fields) {
    let spoken: Spoken? = fields.name("protocol")
    let reference = fields.reference("backendRef", kind: "Service")
    let grpcHeaders = fields.object("grpc") { $0.headerNames("allowedHeaders") }
    let http: HTTPSettings? = fields.object("http")
    bodyBytesMax = fields.object("forwardBody") { $0.int("maxSize", in: 0...Int(UInt16.max)) } ?? 0
    backend = reference ?? GatewayAPI.ObjectReference(group: "", kind: "Service", name: "")
    switch spoken {
    case .grpc, nil: form = .grpc(allowedHeaders: grpcHeaders ?? [])
    case .http:
      form = .http(
        path: http?.path ?? "", allowedHeaders: http?.allowedHeaders ?? [],
        allowedResponseHeaders: http?.allowedResponseHeaders ?? [])
    }
    if fields.report.hasErrors { return }
    if spoken == nil { fields.error("protocol", "required: HTTP or GRPC") }
    if backend.name.isEmpty { fields.error("backendRef", "required") }
    for (name, own) in [("grpc", Spoken.grpc), ("http", .http)] where spoken != nil {
      if spoken == own && !fields.has(name) {
        fields.error(name, "\(name) must be specified when protocol is set to '\(own.rawValue)'", hint: "write \(name): {}")
      }
      if spoken != own && fields.has(name) {
        fields.error("protocol", "protocol must be '\(own.rawValue)' when \(name) is set")
      }
    }
  }

  private struct HTTPSettings: FieldDecodable {
    let path: String
    let allowedHeaders: [String]
    let allowedResponseHeaders: [String]

    init(_ fields: inout Fields) {
      path = fields.text("path") ?? ""
      allowedHeaders = fields.headerNames("allowedHeaders")
      allowedResponseHeaders = fields.headerNames("allowedResponseHeaders")
      if path.utf8.count > 1024 || !path.utf8.allSatisfy({ NameForm.isAlphanumeric($0) || Self.marks.contains($0) }) {
        fields.error("path", "'\(path.prefix(80))' is not a path", hint: "write /check, with %20 for a blank")
      }
    }
    private static let marks = Set("-/._~!$&'()*+,;=:@%".utf8)
  }

}

extension Fields {
  /// Reads a list of header names, and lower-cases them.
  fileprivate mutating func headerNames(_ name: String) -> [String] {
    let names = strings(name)
    for (index, item) in names.enumerated() where !NameForm.isFieldName(item) {
      report.error((path / name)[index], "'\(item.prefix(80))' is not a header name")
    }
    return names.map { $0.lowercased() }
  }
}
