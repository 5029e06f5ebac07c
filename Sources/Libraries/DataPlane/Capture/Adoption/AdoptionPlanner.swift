import Networking
import Primitives

/// Decides which programs of a host become workloads, and how. Calls are to go where they went before, and a port on loopback stays
/// out of the reach of other hosts.
public struct AdoptionPlanner {
  private typealias Program = HostSurvey.Program

  private let survey: HostSurvey
  private let wishes: AdoptionOptions
  private let lookUp: (String) -> [IPAddress]
  /// Probes whether this host's ports are reachable from other hosts.
  public var probe: ([SocketAddress]) -> [PortExposure] = { _ in [] }

  /// - Parameter lookUp: the addresses of a name for a program of the host that is not captured.
  public init(_ survey: HostSurvey, _ wishes: AdoptionOptions, lookUp: @escaping (String) -> [IPAddress]) {
    self.survey = survey
    self.wishes = wishes
    self.lookUp = lookUp
  }

  public func plan() throws(CaptureError) -> AdoptionPlan {
    try checkWishes()
    var plan = AdoptionPlan()
    var chosen: [Program] = []
    for program in survey.programs.sorted(by: { $0.id < $1.id }) where isConsidered(program) {
      if let reason = reasonToSkip(program) {
        plan.skipped.append(.init(program: program.id, reason: reason))
      } else {
        chosen.append(withItsService(program))
      }
    }
    let projects = ProjectAdoption(survey: survey, wishes: wishes)
    let projectMembers = chosen.filter(projects.isAttachedWithProject)
    chosen.removeAll(where: projects.isAttachedWithProject)
    var takenNames = Set(survey.workloads.filter { $0.node == survey.node }.map(\.name)).union(wishes.names.values)
    var steps: [AdoptionPlan.Step] = []
    for program in chosen {
      let name = name(of: program, among: chosen, taken: takenNames)
      takenNames.insert(name.text)
      if let reason = reasonToSkip(program, named: name.text) {
        plan.skipped.append(.init(program: program.id, reason: reason))
      } else {
        steps.append(step(for: program, as: name.text, warnings: name.warnings))
      }
    }
    plan.steps = steps.sorted { (Self.rank($0), $0.program) < (Self.rank($1), $1.program) }
    projects.add(projectMembers, to: &plan)
    plan.warnings = survey.gaps
    plan.floatingAddresses = survey.floatingAddresses.map { "\($0)" }.sorted()
    plan.warnings += plan.floatingAddresses.map {
      "calls to \($0) pass the mesh by, and STRICT will refuse them; to let them follow its holder: mesh-node workload floating-address add \($0)"
    }
    if !plan.steps.isEmpty { plan.warnings.append(AttachedUnit.noteOnTimeouts) }
    if !survey.guards.isEmpty, !plan.steps.isEmpty {
      plan.warnings.append(
        "\(Self.list(survey.guards)) may refuse calls of and to these programs at once; adopt all hosts before STRICT and policies"
      )
    }
    return plan
  }

  private func checkWishes() throws(CaptureError) {
    for word in wishes.only + wishes.except + wishes.names.keys.sorted()
    where !survey.programs.contains(where: { $0.isCalled(word) }) {
      let near = Spelling.nearest(to: word, among: survey.programs.map(\.attachName)).map { "; did you mean '\($0)'?" }
      throw CaptureError("no unit or container '\(word.prefix(100))' is active on this host\(near ?? "")")
    }
    if let project = wishes.names.keys.sorted().first(where: { word in
      survey.programs.contains { $0.project == word } && !survey.programs.contains { $0.id == word || $0.attachName == word }
    }) {
      throw CaptureError("'\(project)' is a Compose project, whose services keep their names; give it a --namespace instead")
    }
    for name in wishes.names.values.sorted() {
      guard !name.isEmpty, ServiceName.made(of: name) == name else {
        throw CaptureError("'\(name.prefix(100))' is no name of a service: use lower-case letters, digits and '-'")
      }
      guard wishes.names.values.count(where: { $0 == name }) == 1 else {
        throw CaptureError("two programs cannot both be '\(name)'; attach a second instance with its own --name or --version")
      }
    }
  }

  // MARK: Choosing

  /// Whether to list the program in the plan. Most system units are irrelevant to operators and are omitted.
  private func isConsidered(_ program: Program) -> Bool {
    if !wishes.only.isEmpty { return isNamed(program) }
    let software = KnownSoftware(program)
    if software.belongsToMesh { return false }
    if program.isAttached || program.kind == .container || !program.listeners.isEmpty { return true }
    if program.kind == .process { return !program.servers.isEmpty }
    return !software.belongsToHost && (program.kind == .service || program.isLocal)
  }

  private func isNamed(_ program: Program) -> Bool { wishes.only.contains(where: program.isCalled) }

  /// Why a program is not adopted; nil if it is. Naming a program overrides only the last reasons, which are guesses that it
  /// should not join the mesh or would gain nothing by it.
  private func reasonToSkip(_ program: Program) -> String? {
    let software = KnownSoftware(program)
    if program.isAttached { return "is attached already" }
    if wishes.except.contains(where: program.isCalled) { return "is named by --except" }
    if let obstacle = program.obstacle { return String(obstacle.trimmingPrefix("\(program.id) ")) }
    if software.belongsToMesh { return "is a part of the mesh" }
    if program.kind == .process {
      let ports = Set(program.listeners.compactMap(\.port)).sorted().map { "\($0)" }
      return
        "\(ports.isEmpty ? "makes calls" : "listens on \(Self.list(ports))") outside any service; start it with mesh-node run or exec"
    }
    if let selector = program.selector,
      let first = survey.programs.first(where: { $0.selector == selector && isConsidered($0) }), first.id != program.id
    {
      return "has the same label as \(first.id), and is attached with it"
    }
    if let other = substitute(for: program) { return "\(other.id) stands for it" }
    if isNamed(program) { return nil }
    if software.belongsToHost, program.kind != .container {
      let open = ports(of: program).offered.map { "\($0)" }
      return "belongs to the host, which must not depend on the mesh"
        + (open.isEmpty ? "" : "; port \(Self.list(open)) stays open")
    }
    let isQuietService: Bool = program.kind == .service && ports(of: program).offered.isEmpty && program.servers.isEmpty
    guard isQuietService else { return nil }
    if software.isDataStore { return "listens on loopback only, where no call passes the mesh" }
    let mayCall = program.isLocal || software.runsJobs || !program.listeners.isEmpty
    return mayCall ? nil : "has no port and no connection; if it makes calls: mesh-node adopt \(program.attachName)"
  }

  /// The plan's commands have `--service`, which `attach` takes for the operator's word. So the planner applies its rule itself.
  private func reasonToSkip(_ program: Program, named name: String) -> String? {
    guard !wishes.names.keys.contains(where: program.isCalled),
      let rivals = survey.nameHolders.rivals(of: name, in: survey.namespace)
    else { return nil }
    return "the namespace \(survey.namespace) has \(rivals) already; if this is a replica of that service, add "
      + "--name \(program.attachName)=\(name); to keep them apart, add --name \(program.attachName)=NAME"
  }

  /// The unit that is attached instead of this one, if any. A service and the socket or timer that starts it are one workload.
  private func substitute(for program: Program) -> Program? {
    func hasOwnPorts(_ service: Program, besides trigger: Program) -> Bool {
      !Set(ports(of: service).offered).isSubset(of: ports(of: trigger).offered)
    }
    if program.kind == .service {
      return survey.programs.first { other in
        guard other.starts(program) else { return false }
        return other.isAttached || (isConsidered(other) && !hasOwnPorts(program, besides: other))
      }
    }
    return survey.programs.first { other in
      if program.starts(other) { return other.isAttached || hasOwnPorts(other, besides: program) }
      guard program.starts != nil, other.starts == program.starts, other.id != program.id else { return false }
      // Of two units that start the same service, the one with more listeners wins, and then the one with the smaller id.
      let isOtherPreferred = (-other.listeners.count, other.id) < (-program.listeners.count, program.id)
      return other.isAttached || (isConsidered(other) && isOtherPreferred)
    }
  }

  /// Merges a socket unit with its running service, which has the socket's clients and is the unit to be restarted.
  private func withItsService(_ program: Program) -> Program {
    guard program.kind == .socket, let service = survey.programs.first(where: { $0.id == program.starts }) else {
      return program
    }
    var program = program
    program.clients = service.clients
    program.dependents = service.dependents
    program.datagramPorts = service.datagramPorts
    return program
  }

  // MARK: Ports

  private struct Ports {
    var offered: [UInt16] = []
    /// Where the program listens, unless that is the node's address.
    var address: IPAddress?
    var onLoopback: [UInt16] = []
  }

  /// Chooses the one address at which a program is registered, and the ports that it offers there.
  private func ports(of program: Program) -> Ports {
    func numbers(_ isWanted: (IPAddress) -> Bool) -> Set<UInt16> {
      Set(program.listeners.filter { $0.ip.map(isWanted) == true }.compactMap(\.port))
    }
    func reachable(at address: IPAddress) -> Set<UInt16> {
      numbers { program.kind == .container ? !$0.isLoopback : $0.accepts(at: address) }
    }
    var ports = Ports()
    let open = numbers { !$0.isLoopback }
    // Choose the address at which the most ports are reachable; the first wins a tie.
    let bound = program.listeners.compactMap(\.ip) + survey.ownAddresses.filter { !$0.isV6 }.sorted { "\($0)" < "\($1)" }
    let candidates = [survey.nodeAddress] + bound.filter { !$0.isLoopback && !$0.isUnspecified }
    let best = candidates.max { reachable(at: $0).count < reachable(at: $1).count } ?? survey.nodeAddress
    var offered = reachable(at: best)
    ports.address = best == survey.nodeAddress ? nil : best
    ports.onLoopback = numbers(\.isLoopback).subtracting(open).sorted()
    // Treat ports in the ephemeral range as assigned by the kernel, unless the program has no other port.
    let ephemeral = offered.filter(survey.ephemeralPorts.contains)
    if ephemeral.count < offered.count, program.kind != .socket { offered.subtract(ephemeral) }
    ports.offered = offered.sorted()
    return ports
  }

  // MARK: Names

  /// Chooses a service name. It would shadow the existing DNS name, so avoid names that now resolve to another host or give
  /// access to all ports of this one.
  private func name(of program: Program, among chosen: [Program], taken: Set<String>) -> (text: String, warnings: [String]) {
    let wished = wishes.names.first { program.isCalled($0.key) }?.value
    var name = wished ?? program.defaultName
    if wished == nil, taken.contains(name) || chosen.contains(where: { $0.id != program.id && $0.defaultName == name }) {
      name = ServiceName.made(of: program.attachName)
    }
    var warnings: [String] = []
    let offered = ports(of: program).offered
    let host = ServiceName.made(of: survey.hostname.prefix { $0 != "." })
    let addresses = offered.isEmpty ? [] : lookUp(name)
    let isHostName = name == host && !offered.isEmpty
    let leadsElsewhere = !addresses.isEmpty && !addresses.contains(where: survey.isOwn)
    let currentMeaning = isHostName ? "is this host's name" : "is the site's name of \(Self.list(addresses.map { "\($0)" }))"
    if wished == nil, isHostName || leadsElsewhere {
      warnings.append(
        "\(name) \(currentMeaning), so the service has another; to take it over: --name \(program.attachName)=\(name)")
      name = ServiceName.made(of: "\(name)-\(isHostName ? "service" : host)")
    } else if leadsElsewhere {
      warnings.append("\(name) \(currentMeaning): captured programs that call it come to this service instead")
    } else if isHostName || !addresses.isEmpty {
      let ports = Self.list(offered.map { "\($0)" })
      warnings.append("\(name) is a name of this host: for captured programs it leads to \(ports) only, and to no other port")
    }
    let base = name
    var number = 1
    while wished == nil, taken.contains(name) {
      number += 1
      name = "\(base)-\(number)"
    }
    let otherNodes = Set(survey.workloads.filter { $0.name == name && $0.node != survey.node }.compactMap(\.node)).sorted()
    if !otherNodes.isEmpty {
      let shares = offered.isEmpty ? "its identity" : "its identity, and the calls to that name"
      warnings.append(
        "shares \(shares) with \(name) of \(Self.list(otherNodes)); to keep them apart: --name \(program.attachName)=NAME")
    }
    return (name, warnings)
  }

  private func isFree(_ name: String) -> Bool {
    lookUp(name).isEmpty && !wishes.names.values.contains(name) && !survey.workloads.contains { $0.name == name }
      && !survey.programs.contains { $0.defaultName == name }
  }

  // MARK: Steps

  /// Builds the `mesh-node attach` command for a program, with the warnings that the operator should read first.
  private func step(for program: Program, as name: String, warnings: [String]) -> AdoptionPlan.Step {
    let software = KnownSoftware(program)
    let found = ports(of: program)
    let ports = found.offered.map { AdoptionPlan.Port(number: $0, protocol: software.protocolName(of: $0) ?? "auto") }
    // Attach the service instead of its socket unit, which would expose the unit's loopback ports to the mesh.
    let service = ports.isEmpty && !found.onLoopback.isEmpty ? program.starts : nil
    let named = (program.kind == .container ? ["--container"] : []) + [service ?? program.attachName]
    var arguments = ["attach"] + (program.selector?.arguments ?? named)
    arguments += ["--service", name] + (wishes.namesAccounts ? ["--service-account", name] : [])
    for port in ports {
      // An unnamed further port inherits the first port's protocol. An unknown protocol gets the default, as for a first port.
      let protocolName = port.protocol == "auto" ? "http" : port.protocol
      let portName = port.protocol == ports[0].protocol ? "" : "\(protocolName)-\(port.number)="
      arguments += ["--port", "\(portName)\(port.number)"]
    }
    if let first = ports.first {
      if first.protocol != "auto" { arguments += ["--protocol", first.protocol] }
      if let address = found.address { arguments += ["--address", "\(address)"] }
    }
    var warnings = restartWarnings(program) + program.warnings + warnings + portWarnings(program, found)
    if software.isPatroni, !ports.isEmpty {
      let roles = PatroniRoles(of: name, ports: found.offered, isFree: isFree)
      arguments += roles.arguments
      warnings.append(roles.warning)
    }
    if program.kind != .container {
      let places: [SocketAddress] = PortFindings.places(
        of: program.listeners, declared: found.offered, at: found.address ?? survey.nodeAddress, nodeAddress: survey.nodeAddress
      )
      warnings += PortFindings(of: places, probe: probe).notes
    }
    arguments += wishes.options + (program.kind == .container ? [] : ["--now"])
    let probed = program.kind == .service && !software.isProxy ? ports.filter { $0.protocol == "auto" } : []
    return AdoptionPlan.Step(
      kind: program.kind, program: program.id, service: name, ports: ports, arguments: arguments,
      warnings: warnings,
      possibleHTTPPorts: probed.map { .ip(found.address ?? survey.nodeAddress, port: $0.number) })
  }

  private func restartWarnings(_ program: Program) -> [String] {
    guard program.kind != .container else { return [] }
    var warnings: [String] = []
    if !program.clients.isEmpty { warnings.append("its restart ends open connections of clients: \(program.clients.count)") }
    if KnownSoftware(program).keepsDataInMemory { warnings.append("its restart loses the data that it has only in memory") }
    if !program.dependents.isEmpty { warnings.append("systemd restarts \(Self.list(program.dependents)) with it") }
    return warnings
  }

  private func portWarnings(_ program: Program, _ ports: Ports) -> [String] {
    var warnings: [String] = []
    func note(_ numbers: some Collection<UInt16>, _ text: (String) -> String) {
      if !numbers.isEmpty { warnings.append(text(Self.list(numbers.sorted().map { "\($0)" }))) }
    }
    note(ports.onLoopback) { "port \($0) is on loopback, and stays this host's own" }
    note(program.datagramPorts.filter { !survey.ephemeralPorts.contains($0) }) {
      "UDP port \($0) stays outside the mesh, and open under STRICT"
    }
    let strangers = Set(program.clients.filter { !survey.isOwn($0) && !survey.meshAddresses.contains($0) }.map { "\($0)" })
    if !strangers.isEmpty, program.kind != .container {
      warnings.append("STRICT and ALLOW policies will refuse its clients outside the mesh: \(Self.list(strangers.sorted()))")
    } else {
      note(KnownSoftware.publicPorts.intersection(ports.offered)) {
        "STRICT and ALLOW policies will refuse browsers at port \($0), unless they make an exception"
      }
    }
    guard program.kind == .container else { return warnings }
    note(Set(ports.offered).subtracting(program.publishedPorts)) {
      "port \($0) is not published; it stays closed to other hosts and networks until an ALLOW policy applies"
    }
    note(program.publishedPorts.subtracting(ports.onLoopback)) {
      "port \($0) counts as open to other hosts; the mesh leads all workloads there, past any firewall"
    }
    return warnings
  }

  /// The adoption order: databases and brokers, other servers, web servers, and finally client-only programs.
  private static func rank(_ step: AdoptionPlan.Step) -> Int {
    if step.ports.isEmpty { return 3 }
    if step.ports.contains(where: { KnownSoftware.publicPorts.contains($0.number) }) { return 2 }
    return step.ports[0].protocol == "tcp" ? 0 : 1
  }

  static func list(_ items: [String]) -> String { items.listed(atMost: 6) }
}

extension HostSurvey.Program {
  fileprivate var attachName: String { kind == .service ? String(id.dropLast(".service".count)) : id }
  fileprivate var defaultName: String { KnownSoftware(self).name(isPackaged: !isLocal && kind != .container) }

  fileprivate func isCalled(_ word: String) -> Bool {
    word == id || word == attachName || word == project || (selector != nil && word == alias)
  }

  /// Whether this unit starts the other program, which may be an instance of a template.
  fileprivate func starts(_ other: HostSurvey.Program) -> Bool {
    guard let starts, other.kind == .service else { return false }
    let isTemplate = starts.hasSuffix("@.service")
    return starts == other.id || (isTemplate && other.id.hasPrefix(starts.dropLast(".service".count)))
  }
}
