import AdminProtocol
import MeshObjects
import Primitives

extension Command {
  static let expose = Command(
    "expose", .traffic, scope: .cluster, operands: "SERVICE HOST ...",
    summary: "serve a service over HTTPS with an ACME certificate",
    discussion: """
      For each host name, it writes a Certificate, a Gateway, a route, a redirect from HTTP and the policies of its options.
      It prints them, waits for the certificates, and tries a request through each gateway. The names' DNS records must point
      to the gateways. In place of a service, you can give ADDRESS:PORT or the host name of a ServiceEntry. A loopback
      address means this host, and only this node's gateways call it.

      The first time, choose the certificate authority with --acme, which also accepts its terms of service. Later runs use
      the cluster's issuer. After a failure, run the command again to retry at once. With --issuer none, or in a cluster
      without an issuer, it uses your own certificate: for wiki.lan, the one in the Secret wiki-lan-tls.

      A later run keeps the options that it does not name, and your edits of the objects. A list of users, groups or
      addresses replaces the former one. The command says who gains access, and changes nothing if a page would lose an
      access control that you have not named.
      """,
    examples: [
      "mesh-node expose web shop.example --acme letsencrypt --email you@example.com",
      "mesh-node expose web shop.example --redirect-from www.shop.example --hsts",
      "mesh-node expose 127.0.0.1:8000 wiki.example --allow-from 192.0.2.0/24",
      "mesh-node expose --list", "mesh-node expose --remove shop.example",
    ],
    options: [
      .flag("list", "list the exposed host names"),
      .flag("remove", "remove these host names, or only their --path; give no service"),
      .value("port", "PORT", "the port of the service (default: its only one)"),
      .value("http-port", "PORT", "the gateway's port for HTTP (default: the host name's present one, or 80)"),
      .value("https-port", "PORT", "the gateway's port for HTTPS (default: the host name's present one, or 443)"),
      .value(
        "address", "IP", "an address for the Gateway (default: the gateway VIP to which a new host name resolves); repeatable"),
      .flag("dry-run", "only print the objects"),
      .flag("no-wait", "write the objects, and neither wait for the certificates nor retry a failed order"),
      .value(
        "timeout", "TIME",
        "stop waiting after this time (default: \(OptionDefault.certificateTimeout.asOption)); the order continues"),
      namespaceOption,
    ] + CertificateOrders.options + HostOptions.commandOptions
  ) { arguments in
    if arguments.flag("list") || arguments.operands == ["list"] { return try ExposedHostsCommand(arguments: arguments).list() }
    if arguments.flag("remove") { return try await ExposedHostsCommand(arguments: arguments).remove() }
    return try await ExposeCommand(arguments).run()
  }
}

private struct ExposeCommand {
  private struct Answer: Encodable {
    var objects: String
    var warnings: [String]
    var report: ApplyReport?
    var certificates: [CertificateReport] = []
    var checks: [ExposureCheck.Verdict] = []
  }

  private let arguments: Arguments
  private let format: OutputFormat
  private let client: AdminClient
  private let orders: CertificateOrders
  /// The host names, including those that only redirect.
  private let hosts: [String]
  /// What the command line asks for all hosts.
  private let exposure: Exposure
  /// By host name, `exposure` with what differs for that host: its gateway VIPs, or a redirect in place of the target.
  private let variants: [String: Exposure]
  private let targetExists: Bool
  /// The document of a new ClusterIssuer.
  private let issuer: String?
  /// The hosts whose failed orders are to be retried, each with the time of this run.
  private let attempts: [String: Int64]
  private var namespace: String { exposure.namespace }
  private var writer: ExposureWriter { ExposureWriter(client: client, namespace: namespace) }

  init(_ arguments: Arguments) throws {
    guard arguments.operands.count >= 2, let service = arguments.operands.first else {
      throw UsageError("specify a service and its host name: mesh-node expose web shop.example")
    }
    let (served, redirected) = try Self.hostNames(in: arguments)
    try CertificateOrders.validate(arguments)
    let options = try HostOptions(arguments)
    let path = try ExposeOperands.path(arguments)
    let namespace = arguments.namespace
    let givenPorts = (plain: try arguments.port("http-port"), secure: try arguments.port("https-port"))
    self.arguments = arguments
    format = try arguments.format
    hosts = served + redirected
    client = try AdminClient(arguments)

    let objects = try ExposureState(asking: client).objects
    let exposedAlready = ExposedHost.all(among: objects).filter {
      $0.namespace == namespace && (served + redirected).contains($0.host)
    }
    let ports = (
      plain: try givenPorts.plain ?? Self.common(exposedAlready.compactMap(\.httpPort)) ?? 80,
      secure: try givenPorts.secure ?? Self.common(exposedAlready.compactMap(\.httpsPort)) ?? 443
    )
    guard ports.plain != ports.secure else { throw UsageError("--http-port and --https-port have to differ") }
    let places = Dictionary(exposedAlready.map { ($0.gateway.name, $0.certificateNamespace) }) { first, _ in first }
    orders = CertificateOrders(
      arguments: arguments, client: client, namespace: namespace, names: hosts.map(Exposure.name), places: places)
    let newIssuer = try orders.newIssuer()
    let target = try ExposeOperands.target(service, in: namespace, arguments, client)
    let issuerKey = try newIssuer?.key ?? orders.issuerUnlessSupplied(areExposed: exposedAlready.count == hosts.count)
    var exposure = Exposure(namespace: namespace, service: target.name, port: target.port, issuer: issuerKey)
    (exposure.plainPort, exposure.securePort) = ports
    exposure.kind = target.kind
    if target.kind == .address, Exposure.meansOwnHost(target.name) { exposure.node = "\(client.node)" }
    exposure.path = path
    exposure.options = options
    exposure.addresses = arguments.allValues("address")
    var variants: [String: Exposure] = [:]
    for host in hosts {
      var variant = exposure
      // Without `--address`, a new or closed host gets the gateway VIPs to which its name resolves.
      if variant.addresses.isEmpty, !exposedAlready.contains(where: { $0.host == host && !$0.isClosed }) {
        variant.addresses = ExposedHost.gatewayVIPs(in: ExposureCheck.addresses(of: host), among: objects)
      }
      if redirected.contains(host) { variant = Self.redirect(variant, to: served[0]) }
      variants[host] = variant
    }
    self.exposure = exposure
    self.variants = variants
    targetExists = target.exists
    issuer = newIssuer?.document
    attempts = arguments.flag("no-wait") ? [:] : try orders.attempts()
  }

  /// The host names that lead to the service, and those that only redirect. Each list is sorted and without repeats.
  private static func hostNames(in arguments: Arguments) throws -> (served: [String], redirected: [String]) {
    let served = Set(try arguments.operands.dropFirst().map { try ExposeOperands.host($0) }).sorted()
    let redirected = Set(try arguments.allValues("redirect-from").map { try ExposeOperands.host($0) }).sorted()
    let hasRedirectTarget = served.count == 1 && !redirected.contains(served[0]) && !served[0].hasPrefix("*")
    guard redirected.isEmpty || hasRedirectTarget else {
      throw UsageError("--redirect-from needs one other host name to redirect to, and no wildcard")
    }
    return (served, redirected)
  }

  /// The exposure with a redirect to `host` in place of its target. Of the options, only HSTS applies to a redirect.
  private static func redirect(_ exposure: Exposure, to host: String) -> Exposure {
    var variant: Exposure = exposure
    variant.service = host
    variant.kind = .redirect
    variant.node = nil
    variant.path = nil
    variant.options = HostOptions()
    variant.options.hsts = exposure.options.hsts
    return variant
  }

  private static func common(_ ports: [UInt16]) throws(CommandFailure) -> UInt16? {
    guard Set(ports).count <= 1 else {
      throw CommandFailure("these host names have different ports; run expose for each by itself")
    }
    return ports.first
  }

  func run() async throws -> ExitStatus {
    let deadline = ContinuousClock.now + (try arguments.duration("timeout") ?? OptionDefault.certificateTimeout)
    let first = try plan()
    var answer = Answer(objects: first.text, warnings: first.remarks)
    if format == .table { Terminal.line(answer.objects) }
    if arguments.flag("dry-run") { answer.warnings += first.refusals }
    answer.warnings.forEach(warn)
    guard !arguments.flag("dry-run") else {
      try show(answer, as: format) { _ in [] }
      guard first.refusals.isEmpty else { throw CommandFailure("without --dry-run, this would be refused") }
      return .done
    }
    answer.report = try await write(orElse: "nothing was changed")
    if let report = answer.report { tell(report) }
    let failures = arguments.flag("no-wait") ? [] : try await finish(&answer, until: deadline)
    try show(answer, as: format) { answer in
      zip(hosts, answer.checks).map { host, check in
        let variant = variants[host] ?? exposure
        let target = variant.kind == .address ? AddressForm.hostPort(variant.service, variant.port) : variant.service
        guard check.passed else { return check.failures.isEmpty ? "\(check.url) is set up, and no request was tried" : "" }
        let answer = check.status.map { ", which answers \($0)" } ?? ""
        return "\(check.url) \(variant.kind == .redirect ? "redirects" : "leads") to \(target)\(answer)"
      }.filter { !$0.isEmpty }
    }
    guard failures.isEmpty else { throw CommandFailure(failures.joined(separator: "\n")) }
    return .done
  }

  /// Waits for the certificates, probes each host, and returns the problems found.
  private func finish(_ answer: inout Answer, until deadline: ContinuousClock.Instant) async throws
    -> [String]
  {
    let checks = hosts.map { ExposureCheck(client: client, host: $0, exposure: variants[$0] ?? exposure) }
    let again = "the objects stay; run expose again when that is mended"
    if let closed = checks.lazy.map({ $0.closedPorts() }).first(where: { !$0.isEmpty }) { return closed + [again] }
    if exposure.issuer != nil { answer.certificates = try await orders.wait(until: deadline) }
    guard answer.certificates.allSatisfy(\.ready) else {
      return ["the objects stay, and the cluster keeps trying; see: mesh-node cert list --acme"]
    }
    // The HTTPS listeners only open now. Reapplying the same objects changes nothing, but waits until every node serves them.
    let report = try await write(orElse: Self.interrupted)
    guard report.lagging.isEmpty else { return report.shortfalls }
    guard targetExists else {
      warn(
        "there is no service \(exposure.service) in \(namespace) yet, so its host names answer with an error until it starts")
      return []
    }
    let objects = try ExposureState(asking: client).objects
    for check in checks { answer.checks.append(try await check.verdict(among: objects)) }
    answer.checks.flatMap(\.warnings).forEach(warn)
    let failures = answer.checks.flatMap { check in check.failures.map { "\(check.url) does not work: \($0)" } }
    return failures.isEmpty ? [] : failures + [again]
  }

  private func warn(_ text: String) { Terminal.errorLine(Terminal.clean("warning: \(text)")) }

  private func tell(_ report: ApplyReport) {
    if format == .table { for line in reportLines(report, dryRun: false, waited: true) { Terminal.line(line) } }
  }

  // MARK: Changes

  private static let interrupted: String = "the configuration changed while expose waited, and the objects stay as they are now"

  private func plan() throws -> ExposureChange {
    let state = try ExposureState(asking: client)
    var plan = ExposurePlan(
      exposure, hosts: hosts, variants: variants, issuer: issuer, retrying: attempts, among: state.objects
    ).change
    if let key = plan.written.map(\.key).first(where: state.unreadable.contains) {
      throw CommandFailure("\(key) exists, and this version cannot read it; correct or delete it first")
    }
    if let node = exposure.node {
      let target: String = AddressForm.hostPort(exposure.service, exposure.port)
      let nodes = Set(try client.call(AdminAPI.gateways).map(\.node))
      let others: String = nodes.subtracting([node]).sorted().joined(separator: ", ")
      let advice: String = "attach the program as a service, and expose that"
      if !others.isEmpty, nodes.contains(node) {
        plan.remarks.append(
          "\(target) means the host of \(node), so the gateways of \(others) answer 503 for it; to use all gateways, \(advice)")
      } else if !others.isEmpty {
        plan.refusals.append(
          "\(target) means the host of \(node), which has no gateway; run expose on the program's host, or \(advice)")
      }
    }
    return try writer.judged(plan)
  }

  /// Plans again, since access policies may have been added during the minutes that an order can take.
  ///
  /// - Parameter outcome: what a refusal says about the state of the cluster.
  private func write(orElse outcome: String) async throws -> ApplyReport {
    try await client.atOneRevision { revision in
      let change = try plan()
      guard change.refusals.isEmpty else {
        let advice = "\(outcome); to decide for yourself, edit what --dry-run prints and apply that"
        throw CommandFailure((change.refusals + [advice]).joined(separator: "\n"))
      }
      return try writer.carryOut(change, at: revision)
    }
  }
}

extension ExposureChange {
  fileprivate var text: String {
    written.map(\.text).joined(separator: "---\n")
      + secrets.map { "# The \($0.key) is written, too, and not printed.\n" }.joined()
  }
}
