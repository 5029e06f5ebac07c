import AdminProtocol
import Capture
import Cluster
import Glibc
import MeshObjects
import Networking
import NodeSetup
import Primitives

/// Asks systemd, /proc, the container engines and the node what runs on this host.
struct HostSurveyor {
  private typealias Program = HostSurvey.Program

  let client: AdminClient
  let nodeAddress: IPAddress
  let namespace: String

  /// The programs whose processes hold the ports that containers publish.
  private static let portHolders: Set<String> = ["conmon", "docker-proxy", "aardvark-dns"]

  func survey() throws -> HostSurvey {
    var survey = HostSurvey(
      hostname: HostFile.text("/proc/sys/kernel/hostname") ?? "", node: client.node, nodeAddress: nodeAddress)
    survey.ownAddresses = Set(ClusterFile.addressesOfThisHost().compactMap { IPAddress($0) })
    survey.ephemeralPorts = EphemeralPorts.range
    try addMesh(to: &survey)
    let allowed = try client.floatingAddresses()
    survey.floatingAddresses = try floatingAddresses().filter {
      !survey.meshAddresses.contains($0) && !allowed.allows("\($0)", onWorkerNode: nil)
    }
    let processes = ProcessSockets.all
    survey.programs = try units(and: processes)
    for engine in [ContainerEngine.docker, .podman] {
      do { survey.programs += try containers(of: engine) } catch let failure as CommandFailure {
        survey.gaps.append("the plan lacks containers: \(failure.message)")
      }
    }
    let holder = processes.first { Self.portHolders.contains($0.command) }
    if let holder, survey.gaps.isEmpty, !survey.programs.contains(where: { $0.kind == .container }) {
      survey.gaps.append(
        "the plan lacks containers: \(holder.command) runs, but no engine lists any at \(ContainerEngine.docker.socketPath) or "
          + "\(ContainerEngine.podman.socketPath); is its socket unit masked, or the engine rootless?")
    }
    return survey
  }

  /// Finds keepalived's addresses, and the extra IPv4 addresses on the node's interface, where Pacemaker puts them. Container
  /// bridges are skipped, as they have the same address on every host, and so is IPv6, where several addresses are normal.
  private func floatingAddresses() throws -> Set<IPAddress> {
    let files =
      ["/etc/keepalived/keepalived.conf"] + fileNames(in: "/etc/keepalived/conf.d").map { "/etc/keepalived/conf.d/\($0)" }
    var found = Set(
      files.flatMap {
        KeepalivedFile.virtualAddresses(in: String(decoding: (try? readFile($0, bytesMax: 1 << 20)) ?? [], as: UTF8.self))
      })
    let all = ClusterFile.addressesByInterface().compactMap { name, text in
      IPAddress(text).map { (name: name.prefix { $0 != ":" }, address: $0) }
    }
    let nodeInterface = all.first { $0.address == nodeAddress }?.name
    found.formUnion(all.filter { $0.name == nodeInterface && !$0.address.isV6 && !$0.address.isLoopback }.map(\.address))
    return found.subtracting(try client.call(AdminAPI.status).movingAddresses.compactMap { IPAddress($0.address) })
  }

  private func addMesh(to survey: inout HostSurvey) throws {
    let members = try client.call(AdminAPI.members)
    survey.meshAddresses = Set(members.flatMap { [$0.address, $0.secondAddress ?? ""] }.compactMap { IPAddress($0) })
    survey.namespace = namespace
    survey.nameHolders = try client.nameHolders()
    survey.guards = try client.guards().filter { [namespace, "istio-system"].contains($0.namespace) }
      .map { "\($0.kind.lowercased())/\($0.name)" }
  }

  // MARK: Units

  /// One program for each running service, socket and timer, and one for each group of processes that no service claims.
  private func units(and processes: [ProcessSockets]) throws -> [Program] {
    let shown = try Systemctl.facts(ofAll: ["*.service", "*.socket", "*.timer", "*.slice"])
    let facts = Dictionary(shown.map { ($0["Id"], $0) }) { first, _ in first }
    let running = facts.filter { ["running", "listening", "waiting"].contains($0.value["SubState"]) }
    let attached = AttachedUnit.all
    var unclaimed = processes.filter { $0.pid != 1 && !Self.portHolders.contains($0.command) }
    var programs: [Program] = []
    for (id, unit) in running {
      guard let kind = id.split(separator: ".").last.flatMap({ Program.Kind(rawValue: String($0)) }) else { continue }
      var program = Program(kind, id)
      program.isAttached = attached.contains { $0.covers(id) }
      program.isLocal = !["/lib/", "/usr/lib/", "/run/systemd/generator"].contains(where: unit["FragmentPath"].hasPrefix)
      program.listeners = unit.listeners
      if kind == .service {
        // Ignore the cgroup of user@.service, since the user's services and terminals in it do not belong to that unit.
        let group = id.hasPrefix("user@") ? "" : unit["ControlGroup"]
        // `partition` moves the processes in the unit's cgroup to the end.
        let firstOfUnit = unclaimed.partition { !group.isEmpty && "\($0.controlGroup)/".hasPrefix("\(group)/") }
        program.add(unclaimed[firstOfUnit...])
        unclaimed.removeSubrange(firstOfUnit...)
        let bound = ["RequiredBy", "BoundBy", "ConsistsOf"].flatMap { unit[$0[...]].split(separator: " ").map(String.init) }
        program.dependents = Set(bound).filter { $0.hasSuffix(".service") && running[$0] != nil }.sorted()
      } else {
        program.starts = unit.triggeredService
        guard program.starts != nil else { continue }
      }
      let service = facts[program.starts ?? id]
      let filters = service.map { UnitFilters(of: [$0] + $0.slices.compactMap { facts[$0] }) }
      program.obstacle = Self.obstacle(unit) ?? service?.obstacle ?? filters?.obstacle
      program.warnings = filters?.warnings ?? []
      programs.append(program)
    }
    // Group processes, since those of one server share its sockets. SSH sessions have no relevant sockets.
    let strays = Dictionary(grouping: unclaimed.filter { !["sshd", "sshd-session", "mesh-node"].contains($0.command) }) {
      "\($0.controlGroup) \($0.command)"
    }
    for processes in strays.values {
      guard let first = processes.min(by: { $0.pid < $1.pid }) else { continue }
      var program = Program(.process, "\(first.command)[\(first.pid)]")
      program.add(processes[...])
      programs.append(program)
    }
    return programs
  }

  private static func obstacle(_ unit: UnitFacts) -> String? {
    if unit["Transient"] == "yes" { return "is a transient unit, which no restart brings back" }
    if unit["RefuseManualStop"] == "yes" { return "refuses a restart; attach it without --now, for its next start" }
    do { _ = try AttachedUnit(unit["Id"]) } catch { return "\(error)" }
    return nil
  }

  // MARK: Containers

  /// The running containers of the engines that answer. A stopped engine stays stopped.
  var runningContainers: [HostSurvey.Program] {
    [ContainerEngine.docker, .podman].filter { !$0.isStopped }.flatMap { (try? containers(of: $0)) ?? [] }
  }

  /// One program for each running container of the engine, with its sockets, or with the reason why it cannot be attached.
  private func containers(of engine: ContainerEngine) throws -> [Program] {
    // podman's API needs its socket unit, which is restored to its previous state afterwards.
    var started: String?
    if let unit = engine.socketUnit, try Systemctl.property("LoadState", of: unit) == "loaded",
      try Systemctl.property("ActiveState", of: unit) != "active"
    {
      try Systemctl.run("start", unit)
      started = unit
    }
    defer { if let started { _ = try? Systemctl.run("stop", started) } }
    guard engine.hasSocket else { return [] }
    let attached = AttachedContainers.all.compactMap { try? ContainerPlan($0) }.filter { $0.engine.isPodman == engine.isPodman }
    let all = try engine.containers { _, _ in true }
    let captured = Set(all.filter { container in attached.contains { $0.selects(container) } }.compactMap(\.network))
    var networks: [UInt64: String] = [:]
    return all.ownersFirst.compactMap { container in
      guard let process = container.process else { return nil }
      var program = Program(.container, container.name)
      program.alias = container.labels[ComposeLabel.service]
      program.project = program.alias == nil ? nil : container.project
      program.isAttached = container.network.map(captured.contains) == true
      program.obstacle = ContainerPlan.obstacle(container)
      if let task = container.labels[NomadTask.label] {
        program.alias = NomadTask.serviceName(of: task)
        program.selector = try? ContainerSelector(label: "\(NomadTask.label)=\(task)")
        if program.selector == nil {
          program.obstacle = "is a task of Nomad whose name no selector can have; attach it by a label"
        }
      } else if NomadTask.isOfNomad(container.labels) {
        program.obstacle = "only holds the network of a Nomad allocation"
      } else if let pod = container.labels[PodmanPod.label] {
        program.alias = pod
        program.selector = try? ContainerSelector(label: "\(PodmanPod.label)=\(pod)")
      }
      guard program.obstacle == nil, let network = ProcessSockets.inode(ofLink: "/proc/\(process)/ns/net", kind: "net") else {
        return program
      }
      if let first = networks[network] { program.obstacle = "shares the network of \(first), and is one workload with it" }
      program.process = process
      networks[network] = networks[network] ?? container.name
      program.add(tcp: ProcessSockets.tables("tcp", of: "\(process)"), udp: ProcessSockets.tables("udp", of: "\(process)"))
      let open = program.listeners.filter { $0.ip?.isLoopback == false }.compactMap(\.port)
      program.publishedPorts = PortProbe.reachablePorts(of: container, nodeAddress: nodeAddress) ?? Set(open)
      return program
    }
  }
}

extension HostSurvey.Program {
  fileprivate mutating func add(_ processes: ArraySlice<ProcessSockets>) {
    add(tcp: Array(Set(processes.flatMap(\.tcp))), udp: Array(Set(processes.flatMap(\.udp))))
  }
}
