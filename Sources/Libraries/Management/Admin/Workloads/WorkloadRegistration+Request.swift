import AdminProtocol
import Glibc
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import SnapshotModel

extension WorkloadRequest {
  /// Throws the validation errors for which any node would reject the registration.
  public func validate(nodeAddress: String) throws {
    _ = try WorkloadRegistration(self, nodeAddress: nodeAddress, from: nil)
  }

  /// The first given option that has no effect on a workload without a port.
  fileprivate var optionThatNeedsPort: String? {
    let options: [(name: String, isGiven: Bool)] = [
      ("--service-port", servicePort != nil), ("--port-name", portName != nil), ("--protocol", self.protocol != "http"),
      ("--health-path", healthPath != nil), ("--health-grpc", healthGRPC != nil),
      ("--health-listening", healthListening == true), ("--health-port", healthPort != nil),
      ("--service-check", serviceChecks?.isEmpty == false),
      ("--end-connections", labels[FailoverLabels.endsConnections] != nil),
      ("a WorkloadGroup with ports", otherPorts?.isEmpty == false),
    ]
    return options.first(where: \.isGiven)?.name
  }
}

extension WorkloadRegistration {
  /// - Parameter peer: the process that registers the workload.
  init(_ request: WorkloadRequest, nodeAddress: String, from peer: PeerCredentials?) throws {
    func label(_ what: String, _ text: String) throws -> DNSLabel {
      do { return try DNSLabel(text) } catch { throw AdminFailure.invalid("\(what): \(error.description)") }
    }
    guard let known = PortProtocol(rawValue: request.protocol) else {
      throw AdminFailure.invalid("protocol '\(request.protocol)' is not one of http, http2, grpc, tcp, auto")
    }
    let address = AddressForm.canonical(AddressForm.unbracketed(request.address ?? nodeAddress))
    guard IPAddress(address) != nil else { throw AdminFailure.invalid("'\(address)' is not an IP address") }
    try Self.checkOptions(of: request)
    let port = WorkloadRegistryEntry.Port(
      name: request.portName ?? request.protocol, servicePort: request.servicePort, port: request.port,
      appProtocol: known.rawValue)
    let labels: [WorkloadRegistryEntry.Label] = Self.registryLabels(of: request)
    try Self.checkSizes(of: request)
    self.init(
      name: try label("the workload's name", request.workloadName),
      namespace: try label("the namespace", request.namespace), service: try label("the service", request.service),
      serviceAccount: try label("the service account", request.serviceAccount ?? "default"), labels: labels, address: address,
      port: request.port == 0 ? nil : port, weight: request.weight, healthCheck: try HealthCheck(request),
      outboundPort: request.outboundPort,
      forwards: (request.forwards ?? []).map {
        PortForward(port: $0.port, host: AddressForm.canonical($0.host.lowercased()), target: $0.target)
      })
    try healthCheck.limitRights(to: peer)
    process = peer?.process
    try setAccess(by: request, from: peer)
    isGateway = XDSRole(labels: request.labels) == .envoyGateway
    outboundAddress = request.outboundAddress
    isWithdrawn = request.isWithdrawn == true
    announcesEnd = request.announcesEnd == true
    notReady = request.notReady.map { String($0.prefix(200).filter { !$0.isNewline }) }
    healthCheck.triesAllPorts = request.container?.isOfProject == true
    otherPortKind = request.container?.otherPorts
    isInReplacement = request.container?.formerAddresses != nil
    if let key = Self.keysOfNode.first(where: { request.labels[$0] != nil }) {
      throw AdminFailure.invalid("only the node writes the label \(key)")
    }
    if let text = request.metrics {
      guard let place = MetricsPath(text, port: request.port) else {
        throw AdminFailure.invalid("metrics are at PORT or PORT/PATH, like 9090/metrics, not at '\(text)'")
      }
      metrics = place
    }
    serviceChecks = try Self.serviceChecks(of: request)
    locality = request.locality
    otherPorts = (request.otherPorts ?? [:]).sorted { $0.key < $1.key }.map { name, number in
      WorkloadRegistryEntry.Port(
        name: name, servicePort: nil, port: number, appProtocol: PortProtocol(portName: name, number: number).rawValue)
    }
  }

  private static func checkOptions(of request: WorkloadRequest) throws {
    for forward in request.forwards ?? [] where forward.port == 0 || forward.target == 0 || forward.host.isEmpty {
      throw AdminFailure.invalid("a forward needs a port, a host and the host's port")
    }
    // Only a previously accepted registration knows both its outbound port and its outbound address.
    try request.checkTexts(isReturning: request.outboundPort != nil && request.outboundAddress != nil)
    if request.port == 0, let option = request.optionThatNeedsPort {
      throw AdminFailure.invalid("\(option) needs a port: say where the application listens, with --port")
    }
    if let choice = request.labels[ClientAddress.label], ClientAddress(rawValue: choice) == nil {
      throw AdminFailure.invalid("--client-address is caller or local, not '\(choice)'")
    }
  }

  private static func checkSizes(of request: WorkloadRequest) throws {
    guard (request.locality ?? "").utf8.count <= MembershipLimits.localityBytesMax else {
      throw AdminFailure.invalid("a locality has at most \(MembershipLimits.localityBytesMax) bytes")
    }
    guard (request.otherPorts ?? [:]).count < RegistryLimits.portsMax else {
      throw AdminFailure.invalid("a workload declares at most \(RegistryLimits.portsMax) ports; name fewer with --port")
    }
  }

  /// The request's labels in order, followed by `app` and `version` where it lacks them.
  private static func registryLabels(of request: WorkloadRequest) -> [WorkloadRegistryEntry.Label] {
    var labels = request.labels.sorted { $0.key < $1.key }.map { WorkloadRegistryEntry.Label(key: $0.key, value: $0.value) }
    if request.labels["app"] == nil { labels.append(WorkloadRegistryEntry.Label(key: "app", value: request.service)) }
    if request.labels["version"] == nil { labels.append(WorkloadRegistryEntry.Label(key: "version", value: request.version)) }
    return labels
  }

  /// Notes who has registered the workload, and which users may act as it.
  private mutating func setAccess(by request: WorkloadRequest, from peer: PeerCredentials?) throws {
    guard (request.allowedUsers ?? []).count <= AdminLimits.allowedUsersMax else {
      throw AdminFailure.invalid("--allow-user names at most \(AdminLimits.allowedUsersMax) users")
    }
    if let peer { access.registrar = peer.user }
    access.own = Set([request.user ?? request.hostCapture?.user ?? access.registrar] + (request.allowedUsers ?? []))
    access.admitsAll = request.anyUser == true
    // A supervisor announces the end of a command that it has started. That or capture says which processes are the application.
    let isIdentified = request.announcesEnd == true || request.hostCapture != nil || request.network != nil
    guard !isIdentified, request.port != 0, XDSRole(labels: request.labels) != .envoyGateway else { return }
    guard (request.firstOwners ?? []).count <= WorkloadRequest.portsMax + 1 else {
      throw AdminFailure.invalid("firstOwners names more users than a workload has ports")
    }
    firstOwners = request.firstOwners.map { .known(Set($0)) } ?? (request.allowedUsers == nil ? .awaited : .present)
  }
}

extension WorkloadRegistration {
  private static func serviceChecks(of request: WorkloadRequest) throws -> [ServiceCheck] {
    let written = (request.serviceChecks ?? [:]).sorted { $0.key < $1.key }
    if let key = request.labels.keys.first(where: FailoverLabels.isResult) {
      throw AdminFailure.invalid("the label \(key) holds the result of a check: use --service-check")
    }
    guard written.count <= WorkloadLimits.serviceChecksMax else {
      throw AdminFailure.invalid("a workload has at most \(WorkloadLimits.serviceChecksMax) of --service-check")
    }
    return try written.map { name, text in
      guard let service = try? DNSLabel(name), text.contains("/"),
        let place = MetricsPath(text, port: request.healthPort ?? request.port)
      else {
        throw AdminFailure.invalid("--service-check is SERVICE=PORT/PATH, like db=8008/primary, not '\(name)=\(text)'")
      }
      guard name != request.service else {
        throw AdminFailure.invalid(
          "--service-check \(name) names the workload's own service; give --service another name, which stands for all members")
      }
      return ServiceCheck(service: service, port: place.port, path: place.path)
    }
  }

  /// Joins the application's private network, if any. `address` becomes this node's address for that network.
  mutating func join(_ name: String?, container: ContainerInterfaces?) throws -> PrivateNetwork? {
    guard let name else { return nil }
    guard let process, let application = IPAddress(address) else {
      throw AdminFailure.invalid("the network of an application is registered over the admin socket")
    }
    do throws(SystemError) {
      let network = try PrivateNetworks.join(from: name, of: process, application: application, container: container)
      capture = NetworkCapture(network)
      address = "\(network.address)"
      if container != nil { labels.removeAll { $0.key.hasPrefix(PrivatePortLabel.prefix) } }
      return network
    } catch { throw AdminFailure(code: .unavailable, message: "\(error)") }
  }
}

extension WorkloadRegistration.MetricsPath {
  /// `9090`, `9090/metrics`, or `/metrics` on the workload's own port.
  fileprivate init?(_ text: String, port: UInt16) {
    let digits = text.prefix { $0 != "/" }
    let path = text.dropFirst(digits.count)
    guard let number = digits.isEmpty ? UInt32(port) : parseDecimal(digits.utf8, max: 65_535).map(UInt32.init), number > 0,
      !text.isEmpty, text.utf8.count <= WorkloadLimits.metricsPathBytesMax
    else { return nil }
    self.init(port: UInt16(number), path: path.isEmpty ? "/metrics" : String(path))
  }
}

extension HealthCheck {
  /// Runs a command supplied by an admin group member with that user's privileges, not the node's.
  fileprivate mutating func limitRights(to peer: PeerCredentials?) throws {
    guard case .command = method, let peer, peer.user != 0, peer.user != getuid() else { return }
    guard getuid() == 0 else {
      throw AdminFailure.invalid(
        "a command that asks for health would run with the rights of the node: ask by --health-path or --health-grpc")
    }
    rights = Rights(user: peer.user, group: peer.group)
  }

  fileprivate init(_ request: WorkloadRequest) throws {
    let isListening = request.healthListening == true
    let ways = [request.healthPath != nil, request.healthGRPC != nil, request.healthCommand != nil].count { $0 }
    guard ways == 0 || !isListening else {
      throw AdminFailure.invalid("--health-listening asks the application nothing: leave out the other check")
    }
    guard ways <= 1 else {
      throw AdminFailure.invalid("a health check asks by HTTP, by gRPC or by a command, not by several")
    }
    if let command = request.healthCommand {
      let bytes = command.reduce(0) { $0 + $1.utf8.count + 1 }
      guard command.first?.isEmpty == false, command.count <= WorkloadLimits.commandArgumentsMax,
        bytes <= WorkloadLimits.commandBytesMax,
        command.allSatisfy({ !$0.utf8.contains(0) })
      else {
        throw AdminFailure.invalid(
          "the command of a health check has 1 to \(WorkloadLimits.commandArgumentsMax) arguments of \(WorkloadLimits.commandBytesMax) bytes"
        )
      }
      self.init(.command(command))
    } else if isListening || (ways == 0 && (request.hostCapture != nil || request.network != nil)) {
      self.init(.listening)
    } else {
      self.init(request.healthGRPC.map { .grpc(service: $0) } ?? request.healthPath.map { .http(path: $0) } ?? .tcp)
    }
    guard request.healthPort != 0, request.healthPort == nil || request.healthCommand == nil else {
      throw AdminFailure.invalid("--health-port is a port from 1 to 65535, and not for --health-exec")
    }
    port = request.healthPort
    func duration(_ seconds: Double?, _ fallback: Duration) throws -> Duration {
      guard let seconds else { return fallback }
      guard seconds >= 0.01, seconds <= 86_400 else {
        throw AdminFailure.invalid("times of the health check lie between 10 ms and a day")
      }
      return .milliseconds(Int64(seconds * 1000))
    }
    if let delay = request.healthDelaySeconds, delay > 0 { initialDelay = try duration(delay, .zero) }
    period = try duration(request.healthPeriodSeconds, period)
    timeout = try duration(request.healthTimeoutSeconds, timeout)
    successThreshold = min(max(1, request.healthSuccesses ?? successThreshold), 1000)
    failureThreshold = min(max(1, request.healthFailures ?? failureThreshold), 1000)
  }
}

extension WorkloadEventLine {
  init(_ event: MeshActors.WorkloadEvent, _ workload: String, _ node: String, isCaptured: Bool?) {
    self.init(
      event: "", workload: workload, node: node, detail: "", outboundAddress: nil, outboundPort: nil, isCaptured: isCaptured)
    switch event {
    case .registered(let address, let port):
      self.event = "registered"
      detail = isCaptured == true ? "its calls are captured" : "outbound proxy http://\(AddressForm.hostPort(address, port))"
      outboundAddress = address
      outboundPort = port
    case .starting(let reason):
      self.event = "starting"
      detail = reason
    case .failing(let check):
      self.event = "starting"
      detail = check.words(listening: ListeningSockets.ofThisHost.addresses)
      isCheckFailing = true
    case .listening(let users):
      self.event = "listening"
      firstOwners = users.sorted()
    case .healthy: self.event = "healthy"
    case .unhealthy(let reason):
      self.event = "unhealthy"
      detail = reason
    case .withdrawn: self.event = "withdrawn"
    }
  }
}
