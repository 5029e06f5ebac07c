import AdminProtocol
import Cluster
import Glibc
import MeshObjects
import NodeSetup
import Primitives

extension Command {
  static let keepCertificate = Command(
    "keep-certificate", .security, scope: .cluster, mainOptions: "--directory DIRECTORY", operands: "HOST ...",
    summary: "keep an ACME certificate in files, and run a command after each renewal",
    discussion: """
      It writes one Certificate for the host names, waits for it, and writes fullchain.pem and privkey.pem into the directory.
      Then it goes on running, and does so again after each renewal. With --install, a systemd service takes that over.
      """,
    examples: ["sudo mesh-node cert keep mail.example --directory /etc/postfix/tls --run 'postfix reload' --install"],
    options: [
      .value("directory", "DIRECTORY", "where the files are kept", values: .files),
      .value("run", "COMMAND", "a line of the shell to run after the files have changed"),
      .flag("once", "end when the files are up to date, as for cron"),
      .flag("install", "end when the files are up to date, and enable a systemd service that keeps them so"),
      .value(
        "timeout", "TIME",
        "how long to wait for the first certificate, and for each --run (default: \(OptionDefault.certificateTimeout.asOption))"
      ),
      namespaceOption,
    ] + CertificateOrders.options, formats: []
  ) { arguments in try await KeepCertificateCommand(arguments).run() }
}

private struct KeepCertificateCommand {
  /// The polling interval for the Secret's version. Renewals come days before expiry.
  private static let interval: Duration = .seconds(5)
  /// The retry delay after a failure, for example of the user's command.
  private static let pause: Duration = .seconds(60)
  private static let exitInterval: Duration = .milliseconds(50)

  private let arguments: Arguments
  private let orders: CertificateOrders
  private let hosts: [String]
  private let name: String
  private let directory: String
  private let timeout: Duration

  init(_ arguments: Arguments) throws {
    guard !arguments.operands.isEmpty, let written = arguments.value("directory"), !written.isEmpty else {
      throw UsageError("specify a host name and a directory: mesh-node cert keep mail.example --directory /etc/postfix/tls")
    }
    try CertificateOrders.validate(arguments)
    guard !arguments.flag("install") || (geteuid() == 0 && Systemctl.isRunning) else {
      throw CommandFailure("--install needs root and systemd; without them, run this with --once from cron")
    }
    hosts = try arguments.operands.map { try ExposeOperands.host($0) }
    // Hash the hosts into the name, so that commands with different hosts do not share a Certificate.
    let hashSuffix =
      hosts.count == 1 ? "" : "-\(String(FNV1a.hash(hosts.sorted().joined(separator: " ").utf8) >> 40, radix: 16))"
    name = "\(Exposure.name(of: hosts[0]))\(hashSuffix).files"
    orders = CertificateOrders(
      arguments: arguments, client: try AdminClient(arguments), namespace: arguments.namespace,
      names: [name])
    self.arguments = arguments
    directory = written
    timeout = try arguments.duration("timeout") ?? OptionDefault.certificateTimeout
  }

  func run() async throws -> ExitStatus {
    let deadline = ContinuousClock.now + timeout
    try createDirectories(directory)
    try order()
    guard let report = try await orders.wait(until: deadline).first, report.ready else {
      throw CommandFailure("the Certificate stays, and the cluster keeps trying; see: mesh-node cert list --acme")
    }
    var version = try self.version(of: report.secretName)
    try await update()
    if arguments.flag("install") { try install() }
    while !arguments.flag("install"), !arguments.flag("once") {
      try await Task.sleep(for: Self.interval)
      do {
        let latest = try self.version(of: report.secretName)
        if latest != version || !fileExists("\(directory)/privkey.pem") || !fileExists("\(directory)/fullchain.pem") {
          try await update()
        }
        version = latest
      } catch {
        Terminal.errorLine(Terminal.clean("warning: \(error); trying again in a minute"))
        try await Task.sleep(for: Self.pause)
      }
    }
    return .done
  }

  /// Orders the Certificate. An existing one keeps its edits, unless it has failed or its issuer changes.
  private func order() throws {
    let newIssuer = try orders.newIssuer()
    let failedAttempt = try orders.attempts().values.first
    let issuer = try newIssuer?.key ?? orders.issuer()
    let isOrderedFromIssuer = try orders.reports().first?.issuer == issuer
    if isOrderedFromIssuer, failedAttempt == nil { return }
    let certificate = Exposure.certificate(name, in: orders.namespace, for: hosts, by: issuer, retrying: failedAttempt)
    let issuerExists = try orders.client.objects("kind=clusterissuer&form=row").contains { $0.name == newIssuer?.key.name }
    let issuerDocuments = issuerExists ? [] : [newIssuer?.document].compactMap(\.self)
    let documents = issuerDocuments + [certificate]
    let sources = documents.map { ConfigSource(name: "keep-certificate", text: $0) }
    let report = try orders.client.apply(sources, in: orders.namespace, waits: false, within: .seconds(30))
    for line in reportLines(report, dryRun: false, waited: false) { Terminal.line(line) }
  }

  private func version(of secret: String) throws -> UInt64? {
    try orders.client.objects("kind=secret&namespace=\(queryEscaped(orders.namespace))&name=\(queryEscaped(secret))&form=row")
      .first?.resourceVersion
  }

  /// Writes the files if they differ, and then runs the `--run` command. A marker file exists from before the files change until
  /// the command succeeds, so that a crash cannot skip the command.
  private func update() async throws {
    let files = try orders.client.call(AdminAPI.certificateFiles, NameRequest(name: "\(orders.namespace)/\(name)"))
    let mark = "\(directory)/.changed"
    let wanted: [(file: SharedFile, bytes: [UInt8], mode: mode_t)] = [
      (SharedFile("\(directory)/privkey.pem"), Array(files.key.utf8), 0o600),
      (SharedFile("\(directory)/fullchain.pem"), Array(files.chain.utf8), 0o644),
    ]
    if !wanted.allSatisfy({ $0.file.holds($0.bytes) }) {
      try SharedFile(mark).write([], modeOfNew: 0o600)
      for one in wanted { try one.file.write(one.bytes, modeOfNew: one.mode) }
      Terminal.line(Terminal.clean("wrote fullchain.pem and privkey.pem in \(directory)"))
    }
    guard fileExists(mark) else { return Terminal.line(Terminal.clean("the files in \(directory) are up to date")) }
    if let command = arguments.value("run") {
      try await runToExit(command)
      Terminal.line(Terminal.clean("ran \(command)"))
    }
    unlink(mark)
  }

  /// The command inherits this process's output, since a server that it starts in the background would hold a pipe open.
  private func runToExit(_ command: String) async throws {
    let deadline = ContinuousClock.now + timeout
    let child = try ChildProcess(["/bin/sh", "-c", command], environment: currentEnvironment())
    var isOverdue = false
    while true {
      if let reason = child.poll() {
        if reason == .status(0) { return }
        throw CommandFailure(
          isOverdue ? "\(command) did not end within --timeout, and was killed" : "\(command) failed: \(reason)")
      }
      isOverdue = ContinuousClock.now >= deadline
      if isOverdue { child.signal(SIGKILL) }
      try await Task.sleep(for: Self.exitInterval)
    }
  }

  private func install() throws {
    let file = try ClusterFile.load(arguments)
    var words = [try existingPath("/proc/self/exe"), "cert", "keep"] + hosts
    words += [
      "--directory=\(try existingPath(directory))", "--namespace=\(orders.namespace)",
      "--config=\(try existingPath(file.path))",
    ]
    words += ["--node=\(orders.client.node)"]
    words += ["run", "timeout"].compactMap { name in arguments.value(name).map { "--\(name)=\($0)" } }
    // systemd units use JSON-style quoting, and expand % and $.
    let command = words.map { JSONText.quoted($0).replacing("%", with: "%%").replacing("$", with: "$$") }
    let unit =
      "mesh-certificate-\(Exposure.name(of: hosts[0]))-\(String(FNV1a.hash(try existingPath(directory).utf8) >> 48, radix: 16)).service"
    let text = """
      [Unit]
      Description=Keeps the certificate of \(hosts[0]) in files
      After=mesh-node.service

      [Service]
      ExecStart=\(command.joined(separator: " "))
      Restart=always
      RestartSec=30

      [Install]
      WantedBy=multi-user.target

      """
    try replaceFile("/etc/systemd/system/\(unit)", with: Array(text.utf8), mode: 0o644)
    for step in [["daemon-reload"], ["enable", unit], ["restart", unit]] { try Systemctl.run(step) }
    Terminal.line("\(unit) keeps the files up to date; to end that: systemctl disable --now \(unit)")
  }
}
