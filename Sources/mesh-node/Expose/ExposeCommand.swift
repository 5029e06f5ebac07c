import Admin
import MeshObjects
import Primitives

extension Command {
  static let expose = Command(
    "expose", .traffic, scope: .cluster, operands: "SERVICE HOST ...",
    summary: "serve a service over HTTPS with an ACME certificate",
    discussion: """
      For each host, it writes a Certificate, a Gateway, a route and a redirect from HTTP. It prints them and waits for the
      certificates. The hosts' DNS records must point to the gateways.

      The first time, choose the certificate authority with --acme, which also accepts its terms of service. Later runs use
      the cluster's issuer. After a failure, run the command again to retry at once.

      A later run keeps your edits of the objects. It changes nothing if the host would lose a policy or an edit.
      """,
    examples: [
      "mesh-node expose web shop.example --acme letsencrypt --email you@example.com",
      "mesh-node expose web www.shop.example",
      "mesh-node expose web shop.example --dry-run | mesh-node delete -f -",
    ],
    options: [
      .value("acme", "URL", "write a ClusterIssuer for this ACME directory, or for letsencrypt or letsencrypt-staging"),
      .value("email", "ADDRESS", "with --acme: the account's contact"),
      .value("acme-ca", "FILE", "with --acme: the CA certificates that verify a private authority's server"),
      .value("issuer", "NAME", "an existing Issuer or ClusterIssuer (default: the only one)"),
      .value("port", "PORT", "the port of the service (default: its only one)"),
      .value("http-port", "PORT", "the gateway's port for HTTP (default: 80)"),
      .value("https-port", "PORT", "the gateway's port for HTTPS (default: 443)"),
      .value("address", "IP", "an address that the Gateway asks for; repeatable"),
      .flag("dry-run", "only print the objects"),
      .flag("no-wait", "write the objects, and neither wait for the certificates nor retry a failed order"),
      .value("timeout", "TIME", "stop waiting after this time (default: 3m); the order continues"), namespaceOption,
    ]
  ) { arguments in try await ExposeCommand(arguments).run() }
}

private struct ExposeCommand {
  private struct Answer: Encodable {
    var objects: String
    var warnings: [String]
    var report: ApplyReport?
    var certificates: [CertificateReport] = []
  }

  /// What the arguments ask for.
  private struct Wanted {
    let exposure: Exposure
    /// The document of a new ClusterIssuer.
    let issuer: String?
    /// By host, the time of the next order after a failed one.
    let attempts: [String: Int64]
  }

  private static let directories: [String: String] = [
    "letsencrypt": "https://acme-v02.api.letsencrypt.org/directory",
    "letsencrypt-staging": "https://acme-staging-v02.api.letsencrypt.org/directory",
  ]
  private static let pollInterval: Duration = .milliseconds(200)

  private let arguments: Arguments
  private let format: OutputFormat
  private let client: AdminClient
  private let service: String
  private let hosts: [String]
  private let ports: (plain: UInt16, secure: UInt16)
  private let isIstio: Bool
  private var namespace: String { arguments.value("namespace") ?? "default" }
  private var certificateNamespace: String { Exposure.certificateNamespace(for: namespace, isIstio: isIstio) }

  init(_ arguments: Arguments) throws {
    guard arguments.operands.count >= 2, let service = arguments.operands.first else {
      throw UsageError("specify a service and its host: mesh-node expose web shop.example")
    }
    hosts = Set(try arguments.operands.dropFirst().map { try Self.host($0) }).sorted()
    for option in ["email", "acme-ca"] where arguments.value(option) != nil && arguments.value("acme") == nil {
      throw UsageError("--\(option) goes with --acme")
    }
    if arguments.value("acme") != nil, arguments.value("issuer") != nil { throw UsageError("give either --acme or --issuer") }
    (self.arguments, self.service, format) = (arguments, service, try arguments.format)
    ports = (try Self.port("http-port", arguments) ?? 80, try Self.port("https-port", arguments) ?? 443)
    guard ports.plain != ports.secure else { throw UsageError("--http-port and --https-port have to differ") }
    client = try AdminClient(arguments)
    let others =
      try client.objects("kind=gw&form=yaml&consistent=true") + client.objects("kind=ingress&form=yaml").filter(\.enforced)
    let objects = others.flatMap { ChangeSet([ConfigSource(name: $0.name, text: $0.yaml)]).objects }
    isIstio = Exposure.isIstio(at: [ports.plain, ports.secure], among: objects)
    if isIstio, arguments.value("address") != nil {
      throw CommandFailure(
        "--address needs the Gateway API, and Istio's Gateways or Ingresses have these ports: choose other ports")
    }
  }

  func run() async throws -> ExitStatus {
    let deadline = ContinuousClock.now + (try arguments.duration("timeout", default: .seconds(180)))
    let wanted = try self.wanted()
    let first = try plan(wanted)
    var answer = Answer(objects: first.text, warnings: first.remarks)
    if format == .table { Terminal.line(answer.objects) }
    if arguments.flag("dry-run") { answer.warnings += first.refusals }
    for warning in answer.warnings { Terminal.errorLine(Terminal.clean("warning: \(warning)")) }
    guard !arguments.flag("dry-run") else {
      try show(answer, as: format) { _ in [] }
      return .done
    }
    var report = try await write(wanted, orElse: "nothing was changed")
    if format == .table { for line in reportLines(report, dryRun: false, waited: true) { Terminal.line(line) } }
    guard !arguments.flag("no-wait") else {
      answer.report = report
      try show(answer, as: format) { _ in [] }
      return .done
    }
    (answer.report, answer.certificates) = (report, try await awaitCertificates(until: deadline))
    let isIssued = answer.certificates.allSatisfy(\.ready)
    if isIssued {
      // The order may have taken minutes, in which guards may have been added. So each step plans again.
      let outcome = "the configuration changed while expose waited, and the objects stay as they are now"
      if !first.obsolete.isEmpty { try await deleteObsolete(wanted, orElse: outcome) }
      // The HTTPS listeners open only now. Applying what is there changes nothing, and waits until every node serves them.
      report = try await write(wanted, orElse: outcome)
    }
    let port = ports.secure == 443 ? "" : ":\(ports.secure)"
    try show(answer, as: format) { answer in
      answer.certificates.filter { $0.ready && report.lagging.isEmpty }.map {
        "https://\($0.names.joined())\(port) leads to \(service)"
      }
    }
    guard isIssued else {
      throw CommandFailure("the objects stay, and the cluster keeps trying; see: mesh-node certificates --acme")
    }
    guard report.lagging.isEmpty else { throw CommandFailure(report.shortfalls.joined(separator: "\n")) }
    return .done
  }

  // MARK: Changes

  private func plan(_ wanted: Wanted) throws -> ExposurePlan {
    let state = try ExposureState(asking: client)
    let plan = ExposurePlan(
      wanted.exposure, hosts: hosts, issuer: wanted.issuer, retrying: wanted.attempts, among: state.objects,
      dedicated: state.dedicated)
    if let key = plan.written.map(\.key).first(where: state.unreadable.contains) {
      throw CommandFailure("\(key) exists, and this version cannot read it; correct or delete it first")
    }
    return plan
  }

  /// - Parameter outcome: what a refusal says about the state of the cluster.
  private func acceptedPlan(_ wanted: Wanted, orElse outcome: String) throws -> ExposurePlan {
    let plan = try self.plan(wanted)
    if plan.refusals.isEmpty { return plan }
    let advice = "\(outcome); to decide for yourself, edit what --dry-run prints and apply that"
    throw CommandFailure((plan.refusals + [advice]).joined(separator: "\n"))
  }

  private func write(_ wanted: Wanted, orElse outcome: String) async throws -> ApplyReport {
    try await client.atOneRevision { revision in
      let plan = try acceptedPlan(wanted, orElse: outcome)
      func apply(dryRun: Bool) throws -> ApplyReport {
        var request = ApplyRequest(
          sources: [ConfigSource(name: "expose", text: plan.text)], dryRun: dryRun, wait: !dryRun, timeoutMilliseconds: 30_000,
          namespace: namespace)
        request.expectedRevision = revision
        return try client.call(AdminAPI.apply, request, timeout: .seconds(35))
      }
      let losses = try apply(dryRun: true).findings.filter { finding in
        finding.displaced != nil && !plan.obsolete.contains { $0.key.description == finding.displaced }
      }
      guard losses.isEmpty else {
        let advice = "\(outcome); choose --http-port and --https-port so that only one of the two APIs has them"
        throw CommandFailure((losses.map(\.message) + [advice]).joined(separator: "\n"))
      }
      return try apply(dryRun: false)
    }
  }

  private func deleteObsolete(_ wanted: Wanted, orElse outcome: String) async throws {
    try await client.atOneRevision { (revision: UInt64) throws -> Void in
      let sources = try acceptedPlan(wanted, orElse: outcome).obsolete.map { ConfigSource(name: "expose", bytes: $0.canonical) }
      if sources.isEmpty { return }
      var request = DeleteRequest(
        objects: [], sources: sources, namespace: namespace, ignoreNotFound: true, wait: false, timeoutMilliseconds: 30_000)
      request.expectedRevision = revision
      let report = try client.call(AdminAPI.delete, request, timeout: .seconds(35))
      if format == .table { for line in reportLines(report, dryRun: false, waited: false) { Terminal.line(line) } }
    }
  }

  // MARK: Arguments

  /// In lower case, without the root's dot.
  private static func host(_ written: String) throws(UsageError) -> String {
    let host = (written.hasSuffix(".") ? String(written.dropLast()) : written).lowercased()
    let sample = Exposure(
      namespace: "default", service: "any", port: 80, issuer: ObjectKey(kind: .clusterIssuer, namespace: "", name: "any"))
    // A listener's host name has stricter rules than a certificate's.
    guard Exposure.isHost(host), !host.hasSuffix("."),
      !ChangeSet(sample.documents(for: host).map { ConfigSource(name: "expose", text: $0) }).hasErrors
    else {
      throw UsageError("'\(written)' is not a host name: write it like shop.example, in ASCII and without scheme, port or path")
    }
    return host
  }

  private static func port(_ option: String, _ arguments: Arguments) throws(UsageError) -> UInt16? {
    arguments.value(option) == nil ? nil : UInt16(try arguments.number(option, default: 0, in: 1...65_535))
  }

  // MARK: Objects

  private func wanted() throws -> Wanted {
    let new = try newIssuer()
    var exposure = Exposure(namespace: namespace, service: service, port: try servicePort(), issuer: try new?.key ?? issuer())
    (exposure.plainPort, exposure.securePort) = ports
    exposure.isIstio = isIstio
    exposure.addresses = arguments.allValues("address")
    let failed = try reports().filter { !$0.ready && $0.failures > 0 && !arguments.flag("no-wait") }
    var attempts: [String: Int64] = [:]
    for report in failed { for name in report.names { attempts[name] = report.nextAttempt ?? 0 } }
    return Wanted(exposure: exposure, issuer: new?.document, attempts: attempts)
  }

  private func servicePort() throws -> UInt16 {
    let services = try client.call(AdminAPI.services).filter { $0.namespace == namespace }
    let written = try Self.port("port", arguments)
    guard let found = services.first(where: { $0.name == service }) else {
      // With a port, the service may start later.
      if let written { return written }
      let near = Spelling.nearest(to: service, among: services.map(\.name)).map { "did you mean '\($0)'?" }
      throw CommandFailure("there is no service '\(service)' in \(namespace); \(near ?? "start it first, or name its --port")")
    }
    let ports = Set(found.ports.compactMap { UInt16($0.prefix { $0 != "/" }) }).sorted()
    guard let port = written ?? (ports.count == 1 ? ports.first : nil), ports.contains(port) else {
      throw CommandFailure("choose a port of \(service) with --port: it has \(ports.map { "\($0)" }.joined(separator: ", "))")
    }
    return port
  }

  private func newIssuer() throws -> (key: ObjectKey, document: String)? {
    guard let written = arguments.value("acme") else { return nil }
    guard let server = try? HTTPURL(parsing: Self.directories[written] ?? written, onlySecure: true) else {
      throw UsageError("--acme is an https URL, letsencrypt or letsencrypt-staging, not '\(written)'")
    }
    let authorities = try arguments.value("acme-ca").map { try ConfigSources.source($0, reading: $0).bytes }
    let name = Self.directories[written] == nil ? "acme-\(Exposure.name(of: server.host.replacing(":", with: "-")))" : written
    return (
      ObjectKey(kind: .clusterIssuer, namespace: "", name: name),
      Exposure.clusterIssuer(name, server: server, email: arguments.value("email"), authorities: authorities)
    )
  }

  /// The one that is named, that the hosts have already, or the only one.
  private func issuer() throws -> ObjectKey {
    let all = try [ObjectKind.issuer, .clusterIssuer].flatMap { kind in
      try client.objects("kind=\(kind.rawValue)&form=row&consistent=true")
        .filter { $0.enforced && (kind == .clusterIssuer || $0.namespace == certificateNamespace) }
        .map { ObjectKey(kind: kind, namespace: $0.namespace, name: $0.name) }
    }
    let known = all.map(\.name).joined(separator: ", ")
    if let name = arguments.value("issuer") {
      if let named = all.first(where: { $0.name == name }) { return named }
      throw CommandFailure("there is no issuer '\(name)' of type acme\(all.isEmpty ? "" : "; there is \(known)")")
    }
    var had = Set(try reports().map(\.issuer))
    if had.isEmpty {
      had = Set(try reports(in: Exposure.certificateNamespace(for: namespace, isIstio: !isIstio)).map(\.issuer))
      if let bound = had.first(where: { $0.kind == .issuer && $0.namespace != certificateNamespace }) {
        throw CommandFailure(
          "the certificate moves to \(certificateNamespace), where \(bound) does not order: name an --issuer")
      }
    }
    let used = had.filter(all.contains)
    if let only = used.count == 1 ? used.first : all.count == 1 ? all.first : nil { return only }
    throw CommandFailure(
      all.isEmpty
        ? "name the certificate authority once, for example: --acme letsencrypt --email you@example.com"
        : "choose an issuer with --issuer: \(known)")
  }

  // MARK: Waiting

  private func reports(in place: String? = nil) throws -> [CertificateReport] {
    let names = hosts.map(Exposure.name)
    return try client.call(AdminAPI.orderedCertificates).filter {
      $0.namespace == (place ?? certificateNamespace) && names.contains($0.name)
    }
  }

  /// Until each is issued or has failed.
  private func awaitCertificates(until deadline: ContinuousClock.Instant) async throws -> [CertificateReport] {
    var shown: [String: String] = [:]
    while true {
      let reports = try reports()
      for report in reports where shown.updateValue(report.summary, forKey: report.name) != report.summary {
        Terminal.errorLine(Terminal.clean("\(report.names.joined()): \(report.summary)"))
      }
      let isSettled = reports.count == hosts.count && reports.allSatisfy { $0.ready || $0.problem != nil && $0.progress == nil }
      if isSettled { return reports }
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("no certificate yet; the order goes on, see: mesh-node certificates --acme")
      }
      try await Task.sleep(for: Self.pollInterval)
    }
  }
}

extension ExposurePlan {
  fileprivate var text: String { written.map(\.document).joined(separator: "---\n") }
}

/// The table of `certificates --acme`.
func orderedCertificateLines(_ reports: [CertificateReport]) -> [String] {
  var table = Table("CERTIFICATE", "NAMESPACE", "NAMES", "READY", "EXPIRES", "RENEWAL", "STATE")
  for report in reports {
    table.row(
      report.name, report.namespace, report.names.joined(separator: ","), report.ready ? "yes" : "no",
      report.notAfter.map(CertificateReport.time) ?? "", report.renewalTime.map(CertificateReport.time) ?? "", report.summary)
  }
  return table.isEmpty ? ["No certificates are ordered. Get one with: mesh-node expose SERVICE HOST"] : table.lines
}
