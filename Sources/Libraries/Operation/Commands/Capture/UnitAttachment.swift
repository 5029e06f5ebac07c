import Capture
import Networking
import Primitives

/// Writes and removes the files that make a systemd unit a workload.
extension AttachedUnit {
  /// Asks systemd for the unit, and for the service that it starts.
  mutating func resolve() throws -> UnitFacts {
    guard Systemctl.isRunning else {
      throw CommandFailure("systemd does not run here; start the application with: mesh-node run --capture host -- COMMAND")
    }
    let facts = try Systemctl.facts(ofLoaded: kind == .service ? shownService : unit)
    guard kind != .service else { return facts }
    guard let triggered = facts.triggeredService else {
      throw CommandFailure("\(unit) starts no service, but \(facts["Triggers"]): attach the services themselves")
    }
    // Validate the service's name, which is written into files like the unit's name.
    _ = try AttachedUnit(triggered.replacing("@.", with: "."))
    service = triggered
    return facts
  }

  /// systemd shows only instances of a template.
  private var shownService: String { isTemplate ? service.replacing("@.", with: "@mesh.") : service }

  /// The service's socket units that listen for other hosts.
  func openSockets() throws -> [UnitFacts] {
    let triggers = Set(try Systemctl.facts(of: shownService).words("TriggeredBy") + [unit])
    return try triggers.filter { (try? AttachedUnit($0))?.kind == .socket }.sorted().map(Systemctl.facts(of:))
      .filter { $0.listeners.contains { $0.ip?.isLoopback == false } }
  }

  func filters() throws -> UnitFilters {
    let facts = try Systemctl.facts(of: shownService)
    return UnitFilters(of: [facts] + (try Systemctl.facts(ofAll: facts.slices)))
  }

  /// The unit while it is active, or the active instances of a template.
  var activeUnits: [String] { units { $0 == "active" } }

  private func units(inState isWanted: (String) -> Bool) -> [String] {
    let found = (try? Systemctl.facts(ofAll: [unit.replacing("@.", with: "@*.")])) ?? []
    return found.filter { isWanted($0["ActiveState"]) }.map { kind == .service && isTemplate ? $0["Id"] : unit }.sorted()
  }

  func refuseObstacles() throws {
    guard ControlGroup.mountPoint != nil else {
      throw CommandFailure("this host has no cgroup v2 hierarchy; capture by user: mesh-node run --capture host --user NAME")
    }
    let facts = try Systemctl.facts(ofLoaded: shownService)
    try Systemctl.requirePackaged(workloadService)
    if let obstacle = try facts.obstacle ?? filters().obstacle { throw CommandFailure(obstacle) }
    if let other = Self.all.first(where: { $0.name != name && overlaps($0) }) {
      throw CommandFailure("\(service) is attached as \(other.unit) already; first: mesh-node detach \(other.unit)")
    }
  }

  /// Writes the unit's files and reloads systemd. If the loaded unit would still not be captured, it removes them and throws.
  func attach(_ options: Options) throws {
    let facts = try Systemctl.facts(ofLoaded: shownService)
    var options = options
    options.slice = facts["Slice"]
    options.resourceShares = facts.resourceShares
    options.nameServiceSwitch = NameServiceSwitch.replacement
    options.hidesNSCD = NameServiceSwitch.hasNSCD
    let files = files(options)
    if let path = files.keys.first(where: isForeign) {
      throw CommandFailure("\(path) was not written by mesh-node: give it another name")
    }
    for path in writtenPaths where files[path] == nil { try UnitFile.remove(path) }
    // Write the options file first, since `detach` finds the rest through it, and last the drop-in that activates them.
    let order = [optionsFile.path] + files.keys.filter { $0 != optionsFile.path && $0 != dropInPath } + [dropInPath]
    for path in order { try UnitFile.write(files[path] ?? "", to: path) }
    try Systemctl.run("daemon-reload")
    if let problem = try problemOfLoaded(options) {
      try Self.detach([self])
      throw CommandFailure(problem)
    }
    // Stop an earlier attachment's persistent registration, which nothing else would end.
    if !isPersistent, hasPersistentRegistration { try Systemctl.run("stop", persistentService) }
  }

  private func overlaps(_ other: AttachedUnit) -> Bool {
    other.writtenPaths.contains(dropInPath) || other.covers(service) || covers(other.unit)
  }

  var hasPersistentRegistration: Bool { (try? Systemctl.property("ActiveState", of: persistentService)) == "active" }

  private func problemOfLoaded(_ options: Options) throws -> String? {
    let loaded = try Systemctl.facts(of: shownService)
    guard loaded["Slice"] == slice(below: options.slice) else {
      let others = loaded["DropInPaths"].split(separator: " ").filter { $0 != dropInPath }.joined(separator: ", ")
      return "another drop-in keeps \(service) in \(loaded["Slice"]), where it is not captured; "
        + "give the one with Slice= a name that sorts before mesh.conf, such as 10-slice.conf: \(others)"
    }
    guard kind == .socket, options.failsClosed else { return nil }
    let later = try Systemctl.property("Before", of: unit).split(separator: " ")
    return later.first { ["sockets.target", "basic.target", "sysinit.target"].contains(String($0)) }.map {
      "\(unit) is ordered before \($0), so it cannot wait for the node: attach it without --fail-closed"
    }
  }

  /// Restarts the unit, so that it is captured. Sockets that are not in `reopened` stay open, and a timer's job is not interrupted.
  ///
  /// - Parameter reopened: the socket units that must listen anew. Their service is stopped too, or systemd would not start them.
  func restart(reopening reopened: [String]) throws {
    switch kind {
    case _ where !reopened.isEmpty:
      let running = try Systemctl.property("ActiveState", of: shownService) == "active" ? [service] : []
      try Systemctl.run(["stop", "--job-mode=ignore-dependencies"] + reopened + running)
      _ = try? Systemctl.run("restart", workloadService)
      for unit in reopened + running { try Systemctl.run("start", unit) }
    case .service:
      // Restart the units in one systemd transaction, which preserves their ordering.
      try Systemctl.run(["restart"] + activeUnits + (isPersistent ? [persistentService] : []))
    case .socket where !isTemplate: try Systemctl.run("try-restart", workloadService, service)
    case .socket, .timer: try Systemctl.run("try-restart", workloadService)
    }
    if kind != .service { _ = try? Systemctl.run("start", workloadService, withdrawService) }
  }

  var isRegistered: Bool { (try? Systemctl.property("ActiveState", of: workloadService)) == "active" }

  func requireAttached() throws {
    guard !Self.all.contains(where: { $0.name == name }) else { return }
    let attached = Self.all.map(\.name).joined(separator: ", ")
    throw CommandFailure("\(unit) is not attached; \(attached.isEmpty ? "no unit is" : "these are: \(attached)")")
  }

  /// The units keep running, outside the mesh. They are withdrawn together, as each withdrawal may take seconds.
  static func detach(_ units: [AttachedUnit]) throws {
    // Remove the files first, or systemd would stop a service along with the workload unit that it requires.
    for path in units.flatMap(MaintenanceHold.paths) + units.flatMap(\.writtenPaths) { try UnitFile.remove(path) }
    if Systemctl.isRunning, !units.isEmpty {
      try Systemctl.run("daemon-reload")
      _ = try? Systemctl.run(["stop"] + units.flatMap { [$0.withdrawService, $0.workloadService, $0.persistentService] })
    }
    for unit in units { try UnitFile.remove(unit.optionsFile.path) }
  }

  /// This host's attached units that systemd has started, with each template replaced by its instances.
  static var running: [AttachedUnit] {
    guard Systemctl.isRunning else { return [] }
    return all.flatMap { $0.units { !["inactive", "failed"].contains($0) } }.compactMap { try? AttachedUnit($0) }
  }
}
