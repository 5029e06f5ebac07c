import AdminProtocol
import Capture
import Networking
import Primitives
import SnapshotModel

/// Implements `attach UNIT`, which `adopt` also uses.
struct UnitAttacher {
  /// How long a running unit may take to open its declared ports, before a probe listens there in its place.
  private static let openingTimeout: Duration = .seconds(3)

  private let unit: AttachedUnit
  private let facts: UnitFacts
  private let sockets: [UnitFacts]
  private let arguments: Arguments
  private let workload: AttachOptions
  private let comparison: RestartComparison
  private var request: WorkloadRequest { workload.request }

  init(_ name: String, _ arguments: Arguments) throws {
    var unit = try AttachedUnit(name)
    let arguments = arguments.keepingPrivatePorts(of: unit.optionsFile)
    facts = try unit.resolve()
    sockets = try unit.openSockets()
    unit.sockets = sockets.map { $0["Id"] }
    workload = try AttachOptions(
      arguments.withAccount(defaultService: unit.serviceName, earlier: unit.optionsFile),
      defaults: ["--service=\(unit.serviceName)"] + Self.socketDefaults(facts, arguments))
    // Keep only a TCP service registered after it stops; HTTP is better drained first. A template has no start or stop.
    let outlivesService = facts.leavesProcesses && workload.request.protocol == "tcp"
    // A health check that connects would start a service that was stopped.
    let sleepsBehindSockets =
      !sockets.isEmpty
      && ["health-path", "health-grpc", "health-exec", "service-check"].allSatisfy { arguments.value($0) == nil }
    unit.isPersistent = unit.kind == .service && (outlivesService || unit.isTemplate || sleepsBehindSockets)
    self.unit = unit
    self.arguments = arguments
    comparison = RestartComparison(
      before: Self.listeners(of: unit, facts), declared: workload.request.ports, at: workload.address,
      ephemeral: EphemeralPorts.range)
  }

  func run() async throws -> [String] {
    let isNow = arguments.flag("now")
    let mistake = try otherInstances()
    if isNow, let mistake { throw CommandFailure(mistake) }
    let notesOnPorts: [String] = try await attach()
    let warnings = try [mistake, unreachablePorts, hiddenName].compactMap(\.self) + unit.filters().warnings
    warnings.forEach(Terminal.warn)
    var lines =
      ["\(unit.unit) is attached as \(request.namespace)/\(request.workloadName) by \(unit.dropInPath)"] + notesOnPorts
    if request.takesCallersForLocal {
      lines.append(
        "on loopback it sees every caller as a local one; if it trusts those, attach it with --client-address caller")
    }
    lines.append(AttachedUnit.noteOnTimeouts)
    if isNow, isActive {
      try await restart(within: RestartWatch.usualTimeout)
    } else {
      lines.append(nextStep)
    }
    if sockets.isEmpty, let socket = facts.words("TriggeredBy").first(where: { $0.hasSuffix(".socket") }), request.port != 0 {
      lines.append("while it is stopped, no call of the mesh starts it; for that, detach it and attach \(socket)")
    }
    return lines
  }

  /// Returns the lines that say which ports stay private.
  @discardableResult func attach() async throws -> [String] {
    try Self.tryFirewall()
    try unit.refuseObstacles()
    let client = try AdminClient(arguments)
    try request.requireFreeName(arguments, stored: unit.optionsFile, among: client.nameHolders)
    let findings: PortFindings = try await tryPorts(client)
    if CaptureFeature.missesControlGroups {
      Terminal.warn(
        "this kernel does not match sockets by control group, so undeclared ports stay open; \(CaptureFeature.controlGroups.remedy)"
      )
    }
    var options = AttachedUnit.Options()
    options.run = workload.run + (arguments.value("protocol") == "tcp" ? ["--label=\(OtherPorts.opaqueLabel)=true"] : [])
    options.run += findings.labels.filter { request.labels[$0.key] == nil }.map { "--label=\($0.key)=\($0.value)" }.sorted()
    options.withdraw = workload.place + ["--namespace=\(request.namespace)", request.workloadName]
    options.failsClosed = try CaptureOptions(arguments).failsClosed
    try unit.attach(options)
    let hasPrivatePorts: Bool = !PrivatePortLabel.all(in: findings.labels.merging(request.labels) { $1 }).isEmpty
    return findings.notes + (hasPrivatePorts ? [request.adviceOnPrivatePorts] : [])
  }

  private func tryPorts(_ client: AdminClient) async throws -> PortFindings {
    func places() -> [SocketAddress] {
      PortFindings.places(of: allListeners, declared: request.ports, at: workload.address, nodeAddress: workload.nodeAddress)
    }
    // A probe of an attached unit would meet the mesh's own rules. It keeps its labels, and only a port on loopback can be new.
    if AttachedUnit.all.contains(where: { $0.name == unit.name }) {
      let stored: WorkloadRequest? = try? WorkloadRequest(Arguments(unit.optionsFile.runArguments, for: .run))
      let offered: [UInt16] = stored?.address == request.address ? stored?.ports ?? [] : []
      let new: [SocketAddress] = places().filter { place in
        place.ip?.isLoopback == true && place.ip != workload.nodeAddress && place.port.map(offered.contains) == false
      }
      var local = PortExposure()
      local.isLocal = true
      return PortFindings(of: new) { $0.map { _ in local } }
    }
    let surveyor = HostSurveyor(client: client, nodeAddress: workload.nodeAddress, namespace: request.namespace)
    let probe = try PortProbe(client: client, nodeAddress: workload.nodeAddress, programs: surveyor.runningContainers)
    // A program that is starting would fail to bind a port while the probe holds it.
    let deadline = ContinuousClock.now + (isActive ? Self.openingTimeout : .zero)
    while ContinuousClock.now < deadline, !Set(allListeners.compactMap(\.port)).isSuperset(of: request.ports) {
      try await Task.sleep(for: .milliseconds(100))
    }
    return PortFindings(of: places(), isRunning: isActive, probe: probe.exposures)
  }

  /// Where the unit's service and its socket units listen.
  private var allListeners: [SocketAddress] {
    let service: AttachedUnit = (try? AttachedUnit(unit.service)) ?? unit
    return ProcessSockets.listeners(where: service.runs) + sockets.flatMap(\.listeners)
  }

  /// Restarts the unit, and returns once it responds on the same ports as before.
  ///
  /// - Parameter probes: those that got a response before.
  func restart(within timeout: Duration, probes: [HTTPProbe] = []) async throws {
    let watch = RestartWatch(program: unit.unit, undo: unit.name, timeout: timeout)
    let client = try AdminClient(arguments)
    let restarted = unit.activeUnits.isEmpty ? activeSockets : unit.activeUnits
    if restarted.isEmpty { throw watch.failure("does not run") }
    if unit.kind == .service { Terminal.errorLine("restarting \(restarted.joined(separator: ", ")) …") }
    do { try unit.restart(reopening: unguardedSockets) } catch let failure as CommandFailure {
      throw watch.failure("did not restart: \(failure.message.split(separator: "\n").joined(separator: " "))")
    }
    guard unit.isRegistered else { throw watch.failure("is not captured yet; see: journalctl -u \(unit.workloadService)") }
    if let socket = unguardedSockets.first {
      throw watch.failure("leaves \(socket) open, as this systemd listens outside the unit; name its ports with --port")
    }
    var silent = probes
    try await watch.wait {
      let states = try restarted.map { try Systemctl.property("ActiveState", of: $0) }
      if states.contains("failed") { return .final("has failed") }
      let verdict = comparison.verdict(on: Self.listeners(of: unit, facts))
      if case .lacks(let ports) = verdict {
        return states.contains("inactive") ? .final("has stopped") : .awaited(Self.words(onMissing: ports))
      }
      if comparison.expectsHealth,
        let lack = client.lackOfHealth(where: { $0.namespace == request.namespace && $0.name == request.workloadName })
      {
        return lack
      }
      silent = Array(silent.drop(while: \.getsResponse))
      if let probe = silent.first { return .awaited("is without a response to HTTP at \(probe.address)") }
      if case .mayLack(let ports) = verdict { return .doubtful(Self.words(onMissing: ports)) }
      return nil
    }
  }

  var isActive: Bool { !(unit.activeUnits + activeSockets).isEmpty }

  private var activeSockets: [String] { sockets.filter { $0["ActiveState"] == "active" }.map { $0["Id"] } }

  /// The socket units that have a listener outside the unit's slice on a port that is not declared.
  private var unguardedSockets: [String] {
    let foreign = (ListenerTable.ofThisHost.entries() ?? []).filter { listener in
      let isDeclared = request.ports.contains(listener.port) && listener.accepts(at: workload.address)
      return !listener.address.isLoopback && !isDeclared
        && !unit.optionsFile.controlGroups.contains { $0.contains(id: listener.controlGroup) }
    }
    let places = Set(foreign.map { SocketAddress.ip($0.address, port: $0.port) })
    let unguarded = sockets.filter { socket in socket.listeners.contains { places.contains($0) } }
    return unguarded.map { $0["Id"] }.filter(activeSockets.contains)
  }

  /// Blocked IPv6 alone is only a warning, since programs fall back to IPv4.
  private static func tryFirewall() throws {
    guard let blocked = try? RedirectProbe.ofHost.blockedAddressesBeforeCapture(), !blocked.isEmpty else { return }
    let message = "\(RedirectProbe.finding(about: blocked, in: "this host"))\n\(RedirectProbe.remedy(for: blocked))"
    guard blocked.allSatisfy(\.isV6) else { throw CommandFailure("nothing was attached: \(message)") }
    Terminal.warn(message)
  }

  private static func words(onMissing ports: [UInt16]) -> String {
    "no longer listens on port \(ports.map { "\($0)" }.joined(separator: ", "))"
  }

  private static func listeners(of unit: AttachedUnit, _ facts: UnitFacts) -> [SocketAddress] {
    unit.kind == .service ? ProcessSockets.listeners(where: unit.runs) : facts.listeners
  }

  /// Derives default options from the addresses on which a socket unit listens.
  private static func socketDefaults(_ facts: UnitFacts, _ arguments: Arguments) -> [String] {
    // With --port, take that port's address, preferably one that is not loopback. Without it, take the first address.
    let wanted = arguments.value("port") == nil ? nil : (try? WorkloadRequest(arguments, defaultService: ""))?.port
    let addresses = facts.listeners.filter { wanted == nil || $0.port == wanted }.compactMap(\.ip)
    guard let address = addresses.first(where: { wanted != nil && !$0.isLoopback }) ?? addresses.first else { return [] }
    let ports = facts.listeners.filter { $0.ip == address || $0.ip?.isUnspecified == true }.compactMap(\.port)
    return Set(ports).sorted().map { "--port=\($0)" } + (address.isUnspecified ? [] : ["--address=\(address)"])
  }

  // MARK: Words

  private var nextStep: String {
    let open: [String] = unguardedSockets
    if !open.isEmpty {
      return "no policy applies to \(open.joined(separator: " and ")) until it listens anew; --now does that"
    }
    if unit.hasPersistentRegistration {
      return "the new options hold after this, which ends its connections: systemctl restart \(unit.persistentService)"
    }
    guard unit.kind == .service else {
      return "it is captured from the next start of \(unit.unit) or its service; --now does it at once"
    }
    if unit.isTemplate { return "each instance is captured from its next start" }
    return "it is captured from its next start: systemctl restart \(unit.service)"
  }

  /// Debian ships both patroni.service and patroni@.service, and only one of them is used.
  private func otherInstances() throws -> String? {
    guard unit.kind == .service, !unit.name.contains("@"), ["inactive", "failed"].contains(facts["ActiveState"]) else {
      return nil
    }
    let instances = try AttachedUnit("\(unit.name)@").activeUnits
    guard !instances.isEmpty else { return nil }
    return "\(unit.unit) does not run, but an instance of its name does; attach \(instances.joined(separator: " or "))"
  }

  private var unreachablePorts: String? {
    guard let other = comparison.unreachable.first?.ip else { return nil }
    let places = comparison.unreachable.map { "\($0)" }.joined(separator: ", ")
    return "\(unit.unit) listens at \(places), but the node connects to \(workload.address), so calls of the mesh fail; "
      + "attach it with --address \(other.isUnspecified ? IPAddress.loopback : other)"
  }

  private var hiddenName: String? {
    let names = (request.port == 0 ? [] : [request.service]) + (request.serviceChecks ?? [:]).keys.sorted()
    let answers = names.compactMap { name -> String? in
      let addresses = IPAddress.siteAddresses(of: name).map { "\($0)" }
      return addresses.isEmpty ? nil : "\(name) is \(addresses.joined(separator: ", "))"
    }
    guard !answers.isEmpty else { return nil }
    return "in the site's DNS, \(answers.joined(separator: " and ")); captured programs get this service instead"
  }
}

extension IPAddress {
  var isVirtual: Bool { AddressBlock.virtual.contains { $0.contains(bytes) } }

  /// The addresses that a name resolves to without the mesh.
  static func siteAddresses(of name: String) -> [IPAddress] { ((try? lookUp(name)) ?? []).filter { !$0.isVirtual } }
}
