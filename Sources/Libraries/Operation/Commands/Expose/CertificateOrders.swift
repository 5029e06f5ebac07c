import AdminProtocol
import FoundationEssentials
import MeshObjects
import Primitives

/// Chooses the issuer of some Certificates, and waits for their orders.
struct CertificateOrders {
  static let options: [CommandOption] = CommandOption.section(
    "certificate",
    [
      .value("acme", "URL", "write a ClusterIssuer for this ACME directory, or for letsencrypt or letsencrypt-staging"),
      .value("email", "ADDRESS", "with --acme: the account's contact"),
      .value("acme-ca", "FILE", "with --acme: the CA certificates that verify a private authority's server"),
      .value("issuer", "NAME", "an existing Issuer or ClusterIssuer (default: the only one)"),
    ])

  private static let directories: [String: String] = [
    "letsencrypt": "https://acme-v02.api.letsencrypt.org/directory",
    "letsencrypt-staging": "https://acme-staging-v02.api.letsencrypt.org/directory",
  ]
  private static let pollInterval: Duration = .milliseconds(200)

  let arguments: Arguments
  let client: AdminClient
  let namespace: String
  /// The names of the Certificates.
  let names: [String]
  /// The namespace of each Certificate that is outside the command's namespace, keyed by Certificate name.
  var places: [String: String] = [:]

  static func validate(_ arguments: Arguments) throws(UsageError) {
    for option in ["email", "acme-ca"] where arguments.value(option) != nil && arguments.value("acme") == nil {
      throw UsageError("--\(option) goes with --acme")
    }
    if arguments.value("acme") != nil, arguments.value("issuer") != nil { throw UsageError("give either --acme or --issuer") }
  }

  /// The ClusterIssuer that `--acme` describes; nil without that option.
  func newIssuer() throws -> (key: ObjectKey, document: String)? {
    guard let written = arguments.value("acme") else { return nil }
    guard let server = try? HTTPURL(parsing: Self.directories[written] ?? written, onlySecure: true) else {
      throw UsageError("--acme is an https URL, letsencrypt or letsencrypt-staging, not '\(written)'")
    }
    let authorities = try arguments.value("acme-ca").map { try ConfigSources.source($0, reading: $0).bytes }
    guard authorities?.contains(where: { $0 > ASCII.space }) ?? true else {
      throw CommandFailure("the file of --acme-ca is empty")
    }
    let name = Self.directories[written] == nil ? "acme-\(Exposure.name(of: server.host.replacing(":", with: "-")))" : written
    return (
      ObjectKey(kind: .clusterIssuer, namespace: "", name: name),
      Exposure.clusterIssuer(name, server: server, email: arguments.value("email"), authorities: authorities)
    )
  }

  /// Chooses the issuer; nil if the user supplies the hosts' certificates.
  ///
  /// - Parameter areExposed: whether all hosts are exposed already. They then keep the user's certificates, even if the cluster has
  ///   got an issuer since.
  func issuerUnlessSupplied(areExposed: Bool) throws -> ObjectKey? {
    let all = try issuers()
    let named = arguments.value("issuer")
    let asksForNoIssuer = named == "none" && !all.contains { $0.name == named }
    let impliesNoIssuer = named == nil && (all.isEmpty || areExposed)
    guard asksForNoIssuer || impliesNoIssuer else { return try issuer(among: all) }
    let areOrderedAlready = try !reports().isEmpty
    if areOrderedAlready {
      if asksForNoIssuer {
        throw CommandFailure("the cluster orders these certificates; delete their Certificate objects first")
      }
      return try issuer(among: all)
    }
    // Without an issuer, the user must have stored a Secret `NAME-tls` for each certificate.
    let secrets = Set(try client.objects("kind=secret&form=row&consistent=true").map { "\($0.namespace)/\($0.name)" })
    guard let lacking = names.first(where: { !secrets.contains("\(place(of: $0))/\($0)-tls") }) else { return nil }
    let secretAdvice =
      "store your own certificate: mesh-node secret create tls \(lacking)-tls -n \(place(of: lacking)) --cert FILE --key FILE"
    if !asksForNoIssuer, !all.isEmpty { return try issuer(among: all) }
    throw CommandFailure(asksForNoIssuer ? secretAdvice : "\(Self.firstIssuerAdvice)\nfor a private name, \(secretAdvice)")
  }

  private static let firstIssuerAdvice: String =
    "name the certificate authority once, for example: --acme letsencrypt --email you@example.com"

  /// The issuers in force that can serve all the Certificates. An Issuer can only if they all lie in its namespace.
  private func issuers() throws -> [ObjectKey] {
    try [ObjectKind.issuer, .clusterIssuer].flatMap { kind in
      try client.objects("kind=\(kind.rawValue)&form=row&consistent=true")
        .filter { $0.enforced && (kind == .clusterIssuer || Set(names.map(place)) == [$0.namespace]) }
        .map { ObjectKey(kind: kind, namespace: $0.namespace, name: $0.name) }
    }
  }

  /// The issuer that the user named, else the one that the Certificates already use, else the only one.
  func issuer(among listed: [ObjectKey]? = nil) throws -> ObjectKey {
    let all = try listed ?? issuers()
    let known = all.map(\.name).joined(separator: ", ")
    if let name = arguments.value("issuer") {
      if let named = all.first(where: { $0.name == name }) { return named }
      throw CommandFailure("there is no issuer '\(name)' of type acme\(all.isEmpty ? "" : "; there is \(known)")")
    }
    let used = Set(try reports().map(\.issuer)).filter(all.contains)
    if used.count == 1, let only = used.first { return only }
    if all.count == 1, let only = all.first { return only }
    throw CommandFailure(all.isEmpty ? Self.firstIssuerAdvice : "choose an issuer with --issuer: \(known)")
  }

  private func place(of name: String) -> String { places[name] ?? namespace }

  func reports() throws -> [CertificateReport] {
    try client.call(AdminAPI.orderedCertificates).filter { $0.namespace == place(of: $0.name) && names.contains($0.name) }
  }

  /// Maps each host whose order has failed to the current time in milliseconds.
  func attempts() throws -> [String: Int64] {
    let now = Int64(Date.now.timeIntervalSince1970 * 1000)
    var attempts: [String: Int64] = [:]
    for report in try reports() where !report.ready && (report.failures > 0 || report.problem != nil) {
      for name in report.names { attempts[name] = now }
    }
    return attempts
  }

  /// Waits until each certificate is issued or has failed.
  func wait(until deadline: ContinuousClock.Instant) async throws -> [CertificateReport] {
    var shown: [String: String] = [:]
    while true {
      let reports = try reports()
      for report in reports where shown.updateValue(report.summary, forKey: report.name) != report.summary {
        Terminal.errorLine(Terminal.clean("\(report.names.joined(separator: ", ")): \(report.summary)"))
      }
      let isSettled =
        reports.count == names.count && reports.allSatisfy { $0.ready || ($0.problem != nil && $0.progress == nil) }
      if isSettled { return reports }
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("no certificate yet; the order goes on, see: mesh-node cert list --acme")
      }
      try await Task.sleep(for: Self.pollInterval)
    }
  }
}

/// The table of `certificates --acme`.
func orderedCertificateLines(_ reports: [CertificateReport]) -> [String] {
  var table = Table("CERTIFICATE", "NAMESPACE", "NAMES", "READY", "EXPIRES", "RENEWAL", "STATE")
  for report in reports {
    table.row(
      report.name, report.namespace, report.names.joined(separator: ","), report.ready ? "yes" : "no",
      report.notAfter.map(UTCTime.text(seconds:)) ?? "", report.renewalTime.map(UTCTime.text(seconds:)) ?? "", report.summary)
  }
  return table.isEmpty ? ["No certificates are ordered. Get one with: mesh-node expose SERVICE HOST"] : table.lines
}
