import Admin
import Capture
import Glibc

/// Installs and removes the unit that follows containers.
extension AttachedContainers {
  /// As long as `mesh-workload@.service` waits for a registration.
  private static let captureTimeout: Duration = .seconds(30)

  /// The engine that has the containers, or else the only one of this host.
  func findEngine(socketPath: String?) throws -> (engine: ContainerEngine, containers: [EngineContainer]) {
    if let socketPath {
      guard socketPath.hasPrefix("/") else { throw UsageError("--engine-socket is an absolute path, not '\(socketPath)'") }
      let engine = ContainerEngine(socketPath: socketPath)
      return (engine, try engine.containers(selector))
    }
    var found: [(engine: ContainerEngine, containers: [EngineContainer])] = []
    var failure: (any Error)?
    for engine in [ContainerEngine.docker, .podman] {
      if let unit = engine.socketUnit, Systemctl.isRunning, try Systemctl.property("LoadState", of: unit) == "loaded" {
        try Systemctl.run("start", unit)
      }
      guard engine.hasSocket else { continue }
      do { found.append((engine, try engine.containers(selector))) } catch { failure = error }
    }
    let having = found.filter { !$0.containers.isEmpty }
    if having.count == 1 { return having[0] }
    if let failure { throw failure }
    if found.count == 1 { return found[0] }
    let sockets = "\(ContainerEngine.docker.socketPath) and \(ContainerEngine.podman.socketPath)"
    throw CommandFailure("\(found.isEmpty ? "neither" : "each") of \(sockets) has an engine; name one: --engine-socket PATH")
  }

  /// Returns the lines of a report.
  func attach(_ plan: ContainerPlan, containers: [EngineContainer]) async throws -> [String] {
    guard Systemctl.isRunning else {
      throw CommandFailure("systemd does not run here; keep this command running with --foreground")
    }
    guard plan.guardRules == nil || !containers.isEmpty || !plan.request.ports.isEmpty else {
      throw UsageError("there is no such container yet; say which ports --fail-closed is to guard: --port PORT")
    }
    try Systemctl.requirePackaged(unit)
    let arguments = ["--engine-socket=\(plan.engine.socketPath)"] + plan.arguments
    for (path, text) in files(arguments: arguments, socketUnit: plan.engine.socketUnit) { try UnitFile.write(text, to: path) }
    try Systemctl.run("enable", unit)
    try Systemctl.run("restart", unit)
    if plan.guardRules == nil { ContainerGuard.lift(selector) }
    let ports = plan.request.ports.map { "\($0)" }.joined(separator: ", ")
    let service = "\(plan.request.namespace)/\(plan.request.service)"
    let line = "\(selector) is attached as \(service), \(ports.isEmpty ? "without a port" : "port \(ports)"), by \(unit)"
    let running = containers.filter { $0.process != nil }
    guard !running.isEmpty else {
      return [line, "\(containers.isEmpty ? "there is none yet" : "none runs"); capture begins when one starts"]
    }
    try await waitUntilRegistered(running, plan)
    return [line, "captured: \(running.map(\.name).joined(separator: ", "))"]
  }

  private func waitUntilRegistered(_ containers: [EngineContainer], _ plan: ContainerPlan) async throws {
    let deadline = ContinuousClock.now + Self.captureTimeout
    while true {
      let workloads = ((try? plan.client.call(AdminAPI.workloads)) ?? []).filter {
        $0.node == plan.client.node && $0.namespace == plan.request.namespace && $0.health != "leaving"
      }
      guard let missing = containers.first(where: { !workloads.map(\.name).contains(plan.workloadName(of: $0)) }) else {
        return
      }
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("\(missing.name) runs, but is not captured yet; see: journalctl -u \(unit)")
      }
      try await Task.sleep(for: .milliseconds(100))
    }
  }

  func requireAttached() throws {
    // `attach --foreground` leaves only its guard.
    guard !Self.all.contains(self), !ContainerGuard.lift(selector) else { return }
    let attached = Self.all.map(\.selector.option).joined(separator: ", ")
    throw CommandFailure("\(selector) is not attached; \(attached.isEmpty ? "no container is" : "these are: \(attached)")")
  }

  /// The containers keep running, outside the mesh.
  func detach() throws {
    if Systemctl.isRunning { _ = try? Systemctl.run("stop", unit) }
    _ = try? Systemctl.run("disable", unit)
    ContainerGuard.lift(selector)
    for path in [dropInPath, optionsFile.path] { try UnitFile.remove(path) }
    if Systemctl.isRunning { try Systemctl.run("daemon-reload") }
  }
}
