import Admin
import Capture
import Glibc
import Networking
import Nodes
import Primitives
import SnapshotModel

extension Command {
  static let run = Command(
    "run", .run, mainOptions: "--service NAME", program: "[-- COMMAND ...]",
    summary: "run an application as a workload of the mesh, or publish one that runs already",
    discussion: """
      Starts COMMAND with http_proxy set to its own outbound port, registers it when it is healthy, and withdraws it before
      it stops. Without COMMAND, it publishes an application that something else runs. Without --port, the workload
      only makes calls.
      As root, start COMMAND as another user with --user: root can read the node's keys.
      examples:
        mesh-node run --service backend --version v1 --port 9000 -- python3 -m http.server 9000 --bind 127.0.0.1
        mesh-node run --service reviews --version v2 --port 9083 --service-port 9080 --node n2 --user www-data -- ./reviews
        mesh-node run --service ratings --version v2 --port 9080 --forward 3306=mysqldb:3306 -- ./ratings
        mesh-node run --service orders --port 8080 --port grpc=9090 --port http-admin=9091 -- ./orders
      """,
    options: [
      .value("service", "NAME", "the service it stands behind (label app)"),
      .value("version", "NAME", "its version, which subsets select (label version; default: v1)"),
      .value("port", "[NAME=]PORT", "where the application listens; repeatable, and then --service-port is for the first"),
      .value("service-port", "PORT", "the port clients use, when it is another one"),
      .value("port-name", "NAME", "name of the port (default: the protocol)"),
      .value(
        "protocol", "NAME", "http, http2, grpc, tcp, or auto to go by the first bytes (default: http)",
        values: .oneOf(["http", "http2", "grpc", "tcp", "auto"])),
      .value("address", "IP", "where the application listens (default: the node's address)"),
      .value(
        "client-address", "WHOSE",
        "the client address it sees: caller, or local for its own (default: local on loopback, else caller)",
        values: .oneOf(ClientAddress.allCases.map(\.rawValue))),
      .value("namespace", short: "n", "NAME", "its namespace (default: default)"),
      .value("service-account", "NAME", "the account its identity names (default: default)"),
      .value("name", "NAME", "name of the workload (default: SERVICE-VERSION)"),
      .flag("legacy-http", "keep the case of its headers, its Server and its reason phrases, and mend its bare LF"),
      .value("label", "KEY=VALUE", "a further label; repeatable"),
      .value(
        "forward", "PORT=HOST:PORT", "open PORT on the node for connections to HOST:PORT, whatever they speak; repeatable"),
      .value("weight", "N", "share of traffic relative to others (default: 1)"),
      .value("health-path", "PATH", "HTTP path that answers 2xx or 3xx when it is healthy (default: TCP connect)"),
      .value("health-grpc", "SERVICE", "ask by the gRPC health protocol for this service; '' asks for the server"),
      .value("health-exec", "ARGUMENT", "run this command and take exit code 0 for healthy; repeat for each argument"),
      .flag("health-listening", "healthy while a socket listens on the port; does not connect, so wakes no service"),
      .value(
        "capture", "MODE", "capture its connections, so that it needs no http_proxy: host, or private for a network of its own",
        values: .oneOf(["host", "private"])),
      .value("cgroup", "PATH", "with --capture host and no COMMAND: capture this control group (or name a --user)"),
      .value("metrics", "PORT/PATH", "where the application shows Prometheus metrics, which the node's page includes"),
      .value(
        "xds", "CLIENT", "configure its own data plane by xDS: grpc, grpc-server, envoy (a sidecar) or envoy-gateway",
        values: .oneOf(["grpc", "grpc-server", "envoy", "envoy-gateway"])),
      .value("envoy", "ARGUMENT", "the Envoy program (default: envoy); repeat for each further argument"),
      .value("mesh-port", "PORT", "where the Envoy sidecar takes calls of the mesh (default: a free port)"),
      .flag("xds-sotw", "send Envoy the state of the world instead of deltas"),
      .value("group", "NAME", "take labels, service account and probe from this WorkloadGroup where nothing else is said"),
      .value("health-delay", "TIME", "before the first health check (default: none)"),
      .value("health-period", "TIME", "between two health checks (default: 1s)"),
      .value("health-timeout", "TIME", "for one answer (default: 2s)"),
      .value("health-successes", "N", "good answers in a row that make it healthy (default: 1)"),
      .value("health-failures", "N", "bad answers in a row that make it unhealthy (default: 2)"),
      .value("user", "NAME", "run COMMAND as this user of the host (only root can; default: the user who starts it)"),
      .value("allow-user", "NAME", "in a hardened cluster, let this user call as the workload, too; repeatable"),
      .flag("any-user", "in a hardened cluster, let every user of the host call as the workload"),
      .value("stop-timeout", "TIME", "how long COMMAND may take to end after SIGTERM (default: 10s)"),
    ] + CaptureOptions.all
  ) { arguments in
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    let command = arguments.trailing ?? []
    var request = try WorkloadRequest(arguments)
    let xds = try XDSLauncher.Options(arguments, request, nodeAddress: node.address, socket: file.xdsSocketPath(of: node))
    request.labels.merge(xds?.role.labels ?? [:]) { $1 }
    let client = AdminClient(of: node, in: file)
    let mode = try CaptureMode(arguments)
    // First of all: it may begin this program anew.
    let network =
      mode == .private ? try ApplicationNetwork(with: applicationAddress(request.address ?? node.address), for: client) : nil
    let started = command.isEmpty ? xds?.envoy ?? [] : command
    let user = mode == .host && started.isEmpty ? nil : try user(arguments.value("user"), for: started)
    var captured: CapturedProcesses?
    defer { captured?.removeGroup() }
    if mode == .host {
      captured = command.isEmpty ? try CapturedProcesses(namedBy: arguments) : CapturedProcesses(startedFor: request, as: user)
      request.hostCapture = try captured.map { try CaptureOptions(arguments).request(for: $0.selector) }
    }
    if mode != nil, !command.isEmpty { bypassNameDaemons() }
    let supervisor = WorkloadSupervisor(
      client: client, request: request, command: command, user: user,
      stopTimeout: try arguments.duration("stop-timeout", default: .seconds(10)),
      workloadSocket: file.workloadSocketPath(of: node), network: network)
    supervisor.isGranted = file.workloadUsers.contains { $0.isFor(geteuid(), named: HostUser.current) }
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
        "warning: glibc asks systemd-resolved or nscd here, which know no names of the mesh (\(error)); run this as root with --user"
      )
    }
  }

  /// Whose rights the application gets; nil: those of this process.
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
      throw UsageError("say which service: --service NAME")
    }
    let ports = try arguments.allValues("port").map(Self.port)
    let first = ports.first ?? (name: nil, number: 0)
    if ports.isEmpty, arguments.value("xds") != nil { throw UsageError("--xds needs the application's port: --port PORT") }
    self.init(
      service: service, version: arguments.value("version") ?? "v1", port: first.number,
      namespace: arguments.value("namespace") ?? "default",
      protocol: arguments.value("protocol")
        ?? first.name.map { Self.protocolName(ofPortNamed: $0, first.number) } ?? "http")
    if arguments.value("service-port") != nil {
      servicePort = UInt16(try arguments.number("service-port", default: 0, in: 1...65535))
    }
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
    group = arguments.value("group")
    metrics = arguments.value("metrics")
    func seconds(_ name: String) throws -> Double? {
      arguments.value(name) == nil ? nil : try arguments.duration(name, default: .zero).inSeconds
    }
    func count(_ name: String) throws -> Int? {
      arguments.value(name) == nil ? nil : Int(try arguments.number(name, default: 1, in: 1...1000))
    }
    healthDelaySeconds = try seconds("health-delay")
    healthPeriodSeconds = try seconds("health-period")
    healthTimeoutSeconds = try seconds("health-timeout")
    healthSuccesses = try count("health-successes")
    healthFailures = try count("health-failures")
    weight = UInt32(try arguments.number("weight", default: 1, in: 1...10_000))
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
  /// Of `--label KEY=VALUE`.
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
}

extension WorkloadRequest {
  /// `9090` or `grpc=9090`
  fileprivate static func port(_ text: String) throws(UsageError) -> (name: String?, number: UInt16) {
    let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
    guard let number = parseDecimal((parts.last ?? "").utf8, max: 65_535), number > 0, parts.first?.isEmpty == false else {
      throw UsageError("--port is a number from 1 to 65535, or NAME=PORT, like grpc=9090, not '\(text)'")
    }
    return (parts.count > 1 ? String(parts[0]) : nil, UInt16(number))
  }

  /// Ports after the first one. As in Kubernetes, the name says the protocol: one without a name speaks what the first speaks.
  private func otherPorts(_ ports: some Sequence<(name: String?, number: UInt16)>) throws(UsageError) -> [String: UInt16] {
    var named: [String: UInt16] = [:]
    var numbers = [port]
    for port in ports {
      let name = port.name ?? (self.protocol == "auto" ? "port" : self.protocol) + "-\(port.number)"
      guard named[name] == nil, name != portName ?? self.protocol, !numbers.contains(port.number) else {
        throw UsageError("--port \(port.name.map { "\($0)=" } ?? "")\(port.number): a port has one name, and a name one port")
      }
      named[name] = port.number
      numbers.append(port.number)
    }
    return named
  }

  /// `3306=mysqldb:3306`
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
