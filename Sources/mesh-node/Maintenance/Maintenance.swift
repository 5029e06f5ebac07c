import Admin
import Capture
import Cluster
import Glibc
import Nodes
import Primitives

/// Takes this host out of service, the applications before their node, and brings it back in the opposite order.
struct Maintenance {
  /// Lists the units that ran, one a line. A reboot ends the maintenance, as it starts them.
  private static let recordPath: String = "/run/mesh-maintenance"

  let client: AdminClient
  let timeout: Duration

  static var hasBegun: Bool { fileExists(recordPath) }

  static var startCommand: String { hasBegun ? "sudo mesh-node maintenance end" : "sudo systemctl start mesh-node" }

  private var recorded: [AttachedUnit] { (HostFile.lines(Self.recordPath) ?? []).compactMap { try? AttachedUnit(String($0)) } }

  func begin(isForced: Bool) throws -> String {
    let running = AttachedUnit.running
    if !isForced, client.isListening, let obstacle = try obstacle() {
      throw CommandFailure("\(obstacle); nothing was stopped. To go on all the same, add --force")
    }
    let units = Set(recorded.map(\.unit) + running.map(\.unit)).sorted()
    try UnitFile.write(units.map { "\($0)\n" }.joined(), to: Self.recordPath)
    if !running.isEmpty {
      Terminal.errorLine("stopping \(running.map(\.unit).joined(separator: ", ")) …")
      try Systemctl.run(["stop"] + running.flatMap(Self.systemdUnits))
    }
    let persistent = AttachedUnit.all.filter(\.hasPersistentRegistration).map(\.persistentService)
    if !persistent.isEmpty { try Systemctl.run(["stop"] + persistent) }
    Terminal.errorLine("stopping node \(client.node) …")
    try Systemctl.run("stop", InstalledNode.unit)
    return "node \(client.node) and its attached units are stopped; to bring them back: mesh-node maintenance end"
  }

  func end() async throws -> String {
    let deadline = ContinuousClock.now + timeout
    Terminal.errorLine("starting node \(client.node) …")
    try Systemctl.run("start", InstalledNode.unit)
    try await wait(until: deadline) { try client.call(AdminAPI.status).ready ? nil : "the node is not ready" }
    let units = Self.hasBegun ? recorded : AttachedUnit.running
    if !units.isEmpty {
      Terminal.errorLine("starting \(units.map(\.unit).joined(separator: ", ")) …")
      try Systemctl.run(["start"] + units.map(\.unit))
    }
    let names = AttachedUnit.all.filter { attached in units.contains { $0.unit == attached.unit } }.compactMap(Self.workload)
    try await wait(until: deadline) {
      let healthy = try ownWorkloads().filter { $0.health == "healthy" }.map { "\($0.namespace)/\($0.name)" }
      let missing = names.filter { !healthy.contains($0) }
      return missing.isEmpty ? nil : "not healthy: \(missing.joined(separator: ", "))"
    }
    unlink(Self.recordPath)
    return "node \(client.node) is ready, and the units that ran before are healthy"
  }

  private func obstacle() throws -> String? {
    let attached = AttachedUnit.all.compactMap(Self.workload)
    let others = try ownWorkloads().map { "\($0.namespace)/\($0.name)" }.filter { !attached.contains($0) }
    guard others.isEmpty else {
      return
        "\(others.joined(separator: ", ")) would run on without the node, as only attached units are stopped: stop these first"
    }
    let voters = try client.call(AdminAPI.status).consensus.voters
    let alive = try client.call(AdminAPI.members).filter { $0.state == "alive" }.map(\.name)
    let down = voters.filter { !alive.contains($0) }
    guard voters.contains(client.node), !down.isEmpty, voters.count - down.count - 1 <= voters.count / 2 else { return nil }
    return
      "\(down.joined(separator: ", ")) \(down.count == 1 ? "is" : "are") down, so without \(client.node) the mesh has no quorum"
  }

  private func ownWorkloads() throws -> [WorkloadInfo] { try client.call(AdminAPI.workloads).filter { $0.node == client.node } }

  private static func workload(of unit: AttachedUnit) -> String? {
    unit.optionsFile.workload.map { "\(unit.optionsFile.service?.namespace ?? "default")/\($0)" }
  }

  /// The service of a socket or timer would run on without it.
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
