import AdminProtocol
import Capture
import Cluster
import Glibc
import NodeSetup
import Primitives

/// Takes this host out of service, the applications before their node, and brings it back in the opposite order.
struct Maintenance {
  /// 0.6.0 also records maintenance here. If that file stayed, a host that goes back to 0.6.0 would seem to be in maintenance.
  private static let copyOfRecord: String = "/run/mesh-maintenance"

  let client: AdminClient
  let timeout: Duration

  static var hasBegun: Bool { fileExists(InstalledNode.maintenanceFile) }

  static var startCommand: String {
    if hasBegun { return "sudo mesh-node node maintenance end" }
    return SystemService.hasLeft ? SystemService.joinAfterLeaving : "sudo systemctl start mesh-node"
  }

  /// The units that ran when the maintenance began.
  private var recorded: [AttachedUnit] {
    (HostFile.lines(InstalledNode.maintenanceFile) ?? []).compactMap { try? AttachedUnit(String($0)) }
  }

  func begin(isForced: Bool) throws -> String {
    let running = AttachedUnit.running
    if !isForced, client.isListening, let obstacle = try obstacle() {
      throw CommandFailure("\(obstacle); nothing was stopped. To go on all the same, add --force")
    }
    let units = Set(recorded.map(\.unit) + running.map(\.unit)).sorted()
    try UnitFile.write(units.map { "\($0)\n" }.joined(), to: InstalledNode.maintenanceFile)
    try MaintenanceHold.place()
    if !running.isEmpty {
      Terminal.errorLine("stopping \(running.map(\.unit).joined(separator: ", ")) …")
      try Systemctl.run(["stop"] + running.flatMap(Self.systemdUnits))
    }
    let persistent = AttachedUnit.all.filter(\.hasPersistentRegistration).map(\.persistentService)
    if !persistent.isEmpty { try Systemctl.run(["stop"] + persistent) }
    Terminal.errorLine("stopping node \(client.node) …")
    try Systemctl.run("stop", InstalledNode.unit)
    return
      "node \(client.node) and its attached units are stopped, also after a reboot; to bring them back: mesh-node node maintenance end"
  }

  func end() async throws -> String {
    let deadline = ContinuousClock.now + timeout
    Terminal.errorLine("starting node \(client.node) …")
    try MaintenanceHold.lift()
    try Systemctl.run("start", InstalledNode.unit)
    try await wait(until: deadline) { try client.call(AdminAPI.status).ready ? nil : "the node is not ready" }
    let hadBegun = Self.hasBegun
    let units = (hadBegun ? recorded : AttachedUnit.running).map(\.unit)
    let attached = AttachedUnit.all.filter { units.contains($0.unit) }
    if !units.isEmpty { Terminal.errorLine("starting \(units.joined(separator: ", ")) …") }
    // A unit that was detached meanwhile may be gone for good, and must not keep the host in maintenance.
    for unit in units where !attached.contains(where: { $0.unit == unit }) { try? Systemctl.run("start", "--no-block", unit) }
    if !attached.isEmpty { try Systemctl.run(["start", "--no-block"] + attached.map(\.unit)) }
    try await wait(until: deadline) { try lack(among: attached) }
    for path in [Self.copyOfRecord, InstalledNode.maintenanceFile] where unlink(path) != 0 && errno != ENOENT {
      throw CommandFailure("cannot remove \(path): \(errorText(errno))")
    }
    return hadBegun
      ? "node \(client.node) is ready, and the units that ran before are healthy"
      : "this host was not in maintenance; node \(client.node) is ready, and the units that run are healthy"
  }

  /// Describes what is not ready. It also asks systemd, since a portless workload is healthy before its unit starts.
  private func lack(among units: [AttachedUnit]) throws -> String? {
    let healthy = try ownWorkloads().filter { $0.health == "healthy" }.map { "\($0.namespace)/\($0.name)" }
    let missing = units.compactMap { unit -> String? in
      let state = (try? Systemctl.property("ActiveState", of: unit.unit)) ?? "unknown"
      guard state == "active" else { return "\(unit.unit) (\(state))" }
      return Self.workload(of: unit).flatMap { healthy.contains($0) ? nil : "\(unit.unit) (\($0))" }
    }
    return missing.isEmpty ? nil : "not healthy: \(missing.joined(separator: ", "))"
  }

  /// Why the node should not stop now: it has workloads that are no attached units, or the cluster would lose its quorum.
  private func obstacle() throws -> String? {
    let attached = AttachedUnit.all.compactMap(Self.workload)
    let unattached = try ownWorkloads().map { "\($0.namespace)/\($0.name)" }.filter { !attached.contains($0) }
    guard unattached.isEmpty else {
      let names = unattached.joined(separator: ", ")
      return "\(names) would run on without the node, as only attached units are stopped: stop these first"
    }
    let margin = try client.voterMargin()
    guard let loss = margin.lossOfQuorum(without: client.node) else { return nil }
    return margin.spares.isEmpty ? loss : "\(loss) (mesh-node node drain moves its vote to another node)"
  }

  private func ownWorkloads() throws -> [WorkloadInfo] { try client.call(AdminAPI.workloads).filter { $0.node == client.node } }

  private static func workload(of unit: AttachedUnit) -> String? {
    unit.optionsFile.workload.map { "\(unit.optionsFile.service?.namespace ?? "default")/\($0)" }
  }

  /// Includes the service of a socket or timer unit, which would otherwise keep running.
  private static func systemdUnits(of attached: AttachedUnit) -> [String] {
    var unit = attached
    guard unit.kind != .service, (try? unit.resolve()) != nil else { return [unit.unit] }
    return [unit.unit, unit.service.replacing("@.", with: "@*.")]
  }

  /// - Parameter lack: says what is still missing.
  private func wait(until deadline: ContinuousClock.Instant, _ lack: () throws -> String?) async throws {
    while true {
      let missing: String?
      do { missing = try lack() } catch { missing = "the node does not answer" }
      guard let missing else { return }
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("\(missing), after \(age(timeout.inSeconds)); see mesh-node check, then run this command again")
      }
      try await Task.sleep(for: .milliseconds(200))
    }
  }
}
