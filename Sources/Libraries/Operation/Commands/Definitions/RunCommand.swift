import AdminProtocol
import Capture
import Glibc
import MeshObjects
import Networking
import NodeSetup
import Primitives
import SnapshotModel

extension Command {
  private static let runOptions: [[CommandOption]] = [
    CommandOption.section(
      "workload",
      [
        .value("service", "SERVICE", "the service that it belongs to (label app)"),
        .value("version", "NAME", "its version, which subsets select (label version; default: \(OptionDefault.version))"),
        .value("namespace", short: "n", "NAMESPACE", "its namespace (default: \(OptionDefault.namespace))"),
        .value("service-account", "NAME", "the service account in its identity (default: SERVICE)"),
        .value("name", "NAME", "the name of the workload (default: SERVICE-VERSION)"),
        .value("label", "KEY=VALUE", "a further label; repeatable"),
        .value("weight", "N", "its share of the traffic, relative to other workloads (default: \(OptionDefault.weight))"),
        .value("group", "NAME", "take the defaults for labels, service account and probe from this WorkloadGroup"),
        .value("metrics", "PORT/PATH", "where the application serves Prometheus metrics, which the node adds to its own"),
      ]),
    CommandOption.section(
      "ports",
      [
        .value("port", "[NAME=]PORT", "the port on which the application listens; repeatable"),
        .value("address", "IP", "the address on which the application listens (default: the node's address)"),
        .value("service-port", "PORT", "the port that clients call, if it differs from the first --port"),
        .value("port-name", "NAME", "the name of the port (default: the protocol)"),
        .value(
          "protocol", "NAME", "http, http2, grpc, tcp, or auto to detect it (default: \(OptionDefault.portProtocol))",
          values: .oneOf(["http", "http2", "grpc", "tcp", "auto"])),
        .value(
          "client-address", "WHOSE",
          "the client address that the application sees: caller or local (default: local on loopback, else caller)",
          values: .oneOf(ClientAddress.allCases.map(\.rawValue))),
        .flag("legacy-http", "for old servers: keep header case, Server and reason phrases, and accept bare LF"),
        .value("forward", "PORT=HOST:PORT", "open PORT on the node, and forward its connections to HOST:PORT; repeatable"),
      ]),
    CommandOption.section(
      "health check (default: whether the port is open)",
      [
        .value("health-path", "PATH", "request this path by HTTP or HTTPS; 2xx and 3xx are healthy"),
        .value(
          "health-grpc", "SERVICE", "use the gRPC health protocol for this service; '' checks the whole server",
          values: Candidates()),
        .value("health-exec", "ARGUMENT", "run this command; exit code 0 is healthy; repeat for each argument"),
        .flag("health-listening", "without capture: only check that a socket listens"),
        .value("health-port", "PORT", "ask at this port instead of the first --port"),
        .value("service-check", "SERVICE=PORT/PATH", "also belong to SERVICE while this HTTP check passes; repeatable"),
        .flag("end-connections", "end the TCP connections that came by a service's name when a check for it fails"),
        .value("health-delay", "TIME", "the time before the first check (default: none)"),
        .value("health-period", "TIME", "the time between two checks (default: 1s)"),
        .value("health-timeout", "TIME", "the time limit of one check (default: 2s)"),
        .value("health-successes", "N", "consecutive successes that make it healthy (default: 1)"),
        .value("health-failures", "N", "consecutive failures that make it unhealthy (default: 2)"),
      ]),
    CommandOption.section(
      "process and users",
      [
        .value("user", "NAME", "run COMMAND as this user; needs root (default: the current user)"),
        .value(
          "stop-timeout", "TIME",
          "how long COMMAND may take to end after SIGTERM (default: \(OptionDefault.stopTimeout.asOption))"),
        .value("allow-user", "NAME", "also let this user make calls as the workload; repeatable"),
        .flag("any-user", "let every user of the host make calls as the workload"),
      ]),
    CommandOption.section(
      "traffic capture",
      [
        .value(
          "capture", "MODE", "capture its connections, so that it needs no http_proxy: host, or private for its own network",
          values: .oneOf(["host", "private"])),
        .value("cgroup", "PATH", "with --capture host and no COMMAND: capture this control group"),
      ] + CaptureOptions.all),
    CommandOption.section(
      "xDS clients",
      [
        .value(
          "xds", "CLIENT", "configure the application's own data plane: grpc, grpc-server, envoy (a sidecar) or envoy-gateway",
          values: .oneOf(["grpc", "grpc-server", "envoy", "envoy-gateway"])),
        .value("envoy", "ARGUMENT", "the Envoy program (default: envoy); repeat for each further argument"),
        .value("mesh-port", "PORT", "the port on which the Envoy sidecar accepts mesh traffic (default: a free port)"),
        .flag("xds-sotw", "send Envoy the state of the world instead of deltas"),
      ]),
  ]

  static let run = Command(
    "run", .workloads, scope: .node, mainOptions: "--service NAME", program: "[-- COMMAND ...]",
    summary: "run an application as a workload of the mesh",
    discussion: """
      Starts COMMAND with http_proxy set to its own outbound port, sends it traffic while it is healthy, and withdraws it
      before it stops. Without COMMAND, it registers an application that something else runs. Without --port, the workload
      only makes calls.

      The node connects to the application at the node's own address. If the application listens on 127.0.0.1 only, add
      --address 127.0.0.1. As root, use --user, because root can read the node's keys.
      """,
    examples: [
      "mesh-node run --service backend --port 9000 --address 127.0.0.1 -- python3 -m http.server 9000 --bind 127.0.0.1",
      "sudo mesh-node run --service reviews --version v2 --port 9083 --service-port 9080 --user www-data -- ./reviews",
      "mesh-node run --service ratings --port 9080 --forward 3306=mysqldb:3306 -- ./ratings",
      "mesh-node run --service orders --port 8080 --port grpc=9090 --port http-admin=9091 -- ./orders",
    ],
    options: runOptions.flatMap(\.self),
    everydayOptions: [
      "service", "version", "namespace", "service-account", "port", "address", "service-port", "protocol", "health-path",
      "user",
    ],
    formats: []
  ) { arguments in
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    let command = arguments.trailing ?? []
    var request = try WorkloadRequest(arguments)
    try arguments.warnOfMistypedLabels()
    let xds = try XDSLauncher.Options(arguments, request, nodeAddress: node.address, socket: file.xdsSocketPath(of: node))
    request.labels.merge(xds?.role.labels ?? [:]) { $1 }
    let client = AdminClient(of: node, in: file)
    let mode = try CaptureMode(arguments)
    // Do this first, since it may re-execute this program.
    let network =
      mode == .private ? try ApplicationNetwork(with: applicationAddress(request.address ?? node.address), for: client) : nil
    let startedCommand = command.isEmpty ? xds?.envoy ?? [] : command
    // If host capture starts nothing, `--user` names the user whose processes are captured, not the user of a command.
    let capturesRunningProcesses = mode == .host && startedCommand.isEmpty
    let user = capturesRunningProcesses ? nil : try user(arguments.value("user"), for: startedCommand)
    var captured: CapturedProcesses?
    defer { captured?.removeGroup() }
    if mode == .host {
      captured = command.isEmpty ? try CapturedProcesses(namedBy: arguments) : CapturedProcesses(startedFor: request, as: user)
      request.hostCapture = try captured.map { try CaptureOptions(arguments).request(for: $0.selector) }
    }
    if mode != nil, !command.isEmpty { bypassNameDaemons() }
    let supervisor = WorkloadSupervisor(
      client: client, request: request, command: command, user: user,
      stopTimeout: try arguments.duration("stop-timeout") ?? OptionDefault.stopTimeout,
      workloadSocket: file.workloadSocketPath(of: node), network: network)
    supervisor.isGranted = file.workloadUsers.contains { $0.isFor(geteuid(), named: HostUser.current) }
    if command.isEmpty, captured?.selector.controlGroup.flatMap(AttachedUnit.owning) != nil { supervisor.keepAccount() }
    supervisor.xds = xds.map { XDSLauncher($0, client: client, user: user) }
    return try supervisor.run()
  }

  static func applicationAddress(_ text: String) throws -> IPAddress {
    guard let address = IPAddress(text) else { throw UsageError("--address is an IP address, not '\(text)'") }
    return address
  }

  static func bypassNameDaemons() {
    do { try NameServiceSwitch.bypassDaemons() } catch {
      Terminal.errorLine(
        "warning: glibc asks systemd-resolved or nscd here, which do not know the mesh's names (\(error)); run this as root with --user"
      )
    }
  }

  /// The user that the application runs as; nil for the user of this process.
  private static func user(_ name: String?, for command: [String]) throws -> HostUser? {
    guard let program = command.first else {
      if name != nil { throw UsageError("--user is for the COMMAND that is started: -- COMMAND") }
      return nil
    }
    guard let name else {
      if geteuid() == 0 {
        Terminal.errorLine(
          "warning: \(program) runs as root and can read the keys and secrets of this host's node; "
            + "give it a user of its own: --user NAME")
      }
      return nil
    }
    return try HostUser.other(named: name, toStart: program)
  }
}

extension WorkloadRequest {
  init(_ arguments: Arguments, defaultService: String? = nil) throws {
    guard let service = arguments.value("service") ?? defaultService else {
      throw UsageError("specify the service: --service NAME")
    }
    let ports = try arguments.allValues("port").map(Self.port)
    let first = ports.first ?? (name: nil, number: 0)
    if ports.isEmpty, arguments.value("xds") != nil { throw UsageError("--xds needs the application's port: --port PORT") }
    self.init(
      service: service, version: arguments.value("version") ?? OptionDefault.version, port: first.number,
      namespace: arguments.namespace,
      protocol: arguments.value("protocol")
        ?? first.name.map { PortProtocol(portName: $0, number: first.number).rawValue } ?? OptionDefault.portProtocol)
    servicePort = try arguments.port("service-port")
    portName = arguments.value("port-name") ?? first.name
    if ports.count > 1 { otherPorts = try otherPorts(ports.dropFirst()) }
    serviceAccount = arguments.value("service-account")
    address = arguments.value("address")
    name = arguments.value("name")
    healthPath = arguments.value("health-path")
    healthGRPC = arguments.value("health-grpc")
    let command = arguments.allValues("health-exec")
    healthCommand = command.isEmpty ? nil : command
    healthListening = arguments.flag("health-listening") ? true : nil
    healthPort = try arguments.port("health-port")
    for text in arguments.allValues("service-check") {
      let name = String(text.prefix { $0 != "=" })
      guard serviceChecks?[name] == nil else { throw UsageError("--service-check names \(name) twice") }
      serviceChecks = (serviceChecks ?? [:]).merging([name: String(text.dropFirst(name.count + 1))]) { $1 }
    }
    if arguments.flag("end-connections") { labels[FailoverLabels.endsConnections] = "true" }
    group = arguments.value("group")
    metrics = arguments.value("metrics")
    healthDelaySeconds = try arguments.duration("health-delay")?.inSeconds
    healthPeriodSeconds = try arguments.duration("health-period")?.inSeconds
    healthTimeoutSeconds = try arguments.duration("health-timeout")?.inSeconds
    healthSuccesses = try arguments.number("health-successes", in: 1...1000).map { Int($0) }
    healthFailures = try arguments.number("health-failures", in: 1...1000).map { Int($0) }
    weight = UInt32(try arguments.number("weight", in: 1...10_000) ?? OptionDefault.weight)
    forwards = try arguments.allValues("forward").map(Self.forward)
    if arguments.flag("legacy-http") { labels[LegacyHTTP.label] = "true" }
    labels.merge(try arguments.labels()) { $1 }
    let users = try arguments.allValues("allow-user").map { try uid_t($0) ?? HostUser($0).id }
    allowedUsers = users.isEmpty ? nil : users
    anyUser = arguments.flag("any-user") ? true : nil
    if let choice = arguments.value("client-address") { labels[ClientAddress.label] = choice }
  }
}

extension Arguments {
  /// Parses the `--label KEY=VALUE` options.
  func labels() throws(UsageError) -> [String: String] {
    var labels: [String: String] = [:]
    for text in allValues("label") {
      guard let separator = text.firstIndex(of: "="), separator != text.startIndex else {
        throw UsageError("--label is KEY=VALUE, not '\(text)'")
      }
      labels[String(text[..<separator])] = String(text[text.index(after: separator)...])
    }
    return labels
  }

  /// Warns of malformed labels for private ports. They are not refused, since an attachment's stored options may have one.
  func warnOfMistypedLabels() throws(UsageError) {
    for problem in try labels().compactMap(PrivatePortLabel.problem).sorted() { Terminal.warn(Terminal.clean(problem)) }
  }
}

extension WorkloadRequest {
  /// Parses a `--port` such as `9090` or `grpc=9090`.
  fileprivate static func port(_ text: String) throws(UsageError) -> (name: String?, number: UInt16) {
    let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
    guard let number = parseDecimal((parts.last ?? "").utf8, max: 65_535), number > 0, parts.first?.isEmpty == false else {
      throw UsageError("--port is a number from 1 to 65535, or NAME=PORT, like grpc=9090, not '\(text)'")
    }
    return (parts.count > 1 ? String(parts[0]) : nil, UInt16(number))
  }

  /// The ports after the first. As in Kubernetes, the name gives the protocol; an unnamed port uses the first port's.
  private func otherPorts(_ ports: some Sequence<(name: String?, number: UInt16)>) throws(UsageError) -> [String: UInt16] {
    var named: [String: UInt16] = [:]
    var numbers = [self.port]
    for port in ports {
      let name = port.name ?? (self.protocol == "auto" ? "port" : self.protocol) + "-\(port.number)"
      guard named[name] == nil, name != (portName ?? self.protocol), !numbers.contains(port.number) else {
        throw UsageError(
          "--port \(port.name.map { "\($0)=" } ?? "")\(port.number): each port and each name may be given only once")
      }
      named[name] = port.number
      numbers.append(port.number)
    }
    return named
  }

  /// Parses a `--forward` such as `3306=mysqldb:3306`.
  fileprivate static func forward(_ text: String) throws(UsageError) -> Forward {
    let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
    guard parts.count == 2, let colon = parts[1].lastIndex(of: ":"), colon != parts[1].startIndex,
      let port = parseDecimal(parts[0].utf8, max: 65_535), port > 0,
      let target = parseDecimal(parts[1][parts[1].index(after: colon)...].utf8, max: 65_535), target > 0
    else { throw UsageError("--forward is PORT=HOST:PORT, like 3306=mysqldb:3306, not '\(text)'") }
    var host = parts[1][..<colon]
    if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
    return Forward(port: UInt16(port), host: String(host), target: UInt16(target))
  }
}
