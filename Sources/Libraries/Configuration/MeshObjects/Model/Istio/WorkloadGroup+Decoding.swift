import Primitives

extension WorkloadGroup: FieldDecodable {
  init(_ fields: inout Fields) {
    let metadata = fields.object("metadata") { (labels: $0.stringMap("labels"), annotations: $0.stringMap("annotations")) }
    labels = metadata?.labels ?? [:]
    annotations = metadata?.annotations ?? [:]
    template = fields.required("template") { WorkloadEntry(&$0, needsAddress: false) } ?? WorkloadEntry.empty
    probe = fields.object("probe")
  }
}

extension WorkloadGroup.Probe: FieldDecodable {
  init(_ fields: inout Fields) {
    func seconds(_ name: String, _ byDefault: Int) -> Duration {
      .seconds(fields.int(name, in: 0...Int(Int32.max)) ?? byDefault)
    }
    initialDelay = seconds("initialDelaySeconds", 0)
    timeout = seconds("timeoutSeconds", 1)
    period = seconds("periodSeconds", 10)
    successThreshold = fields.int("successThreshold", in: 0...Int(Int32.max)) ?? 1
    failureThreshold = fields.int("failureThreshold", in: 0...Int(Int32.max)) ?? 3
    let checks: [WorkloadGroup.Check?] = [
      fields.object("httpGet", Self.httpGet),
      fields.object("tcpSocket") { .tcp(host: $0.string("host") ?? "", port: $0.requiredPort("port")) },
      fields.object("exec", Self.exec),
      fields.object("grpc") { .grpc(port: $0.requiredPort("port"), service: $0.string("service") ?? "") },
    ]
    let written = checks.compactMap { $0 }
    check = written.first ?? .command([])
    if written.count > 1 {
      fields.error("", "a probe has one of httpGet, tcpSocket, exec and grpc")
    } else if written.isEmpty && !fields.report.hasErrors {
      fields.error("", "a probe needs httpGet, tcpSocket, exec or grpc")
    }
  }

  private static func httpGet(_ fields: inout Fields) -> WorkloadGroup.Check {
    let scheme = fields.string("scheme") ?? ""
    if !["", "HTTP", "HTTPS"].contains(scheme) { fields.error("scheme", "must be HTTP or HTTPS") }
    return .http(
      path: fields.string("path") ?? "/", port: fields.requiredPort("port"), host: fields.string("host") ?? "",
      isHTTPS: scheme == "HTTPS", headers: fields.list("httpHeaders"))
  }
  private static func exec(_ fields: inout Fields) -> WorkloadGroup.Check {
    let command = fields.filledStrings("command")
    if command.isEmpty && !fields.report.hasErrors { fields.error("command", "required") }
    return .command(command)
  }
}

extension WorkloadGroup.Header: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.requiredString("name")
    value = fields.string("value") ?? ""
    let isName = name.utf8.allSatisfy { NameForm.isAlphanumeric($0) || $0 == ASCII.hyphen || $0 == ASCII.underscore }
    if !isName { fields.error("name", "'\(name.prefix(80))' is not a header name: use letters, digits, '-' and '_'") }
  }
}
