import Capture
import Glibc
import Networking

/// Keeps one `mesh-node attach --pid` running for each selected container.
final class ContainerFollower {
  /// Between two looks at the host's interfaces and the gate, which cost little.
  private static let tick: Duration = .seconds(1)
  /// Between two requests to the engine while nothing is known to have changed.
  private static let quietInterval: Duration = .seconds(30)

  private let plan: ContainerPlan
  /// With `--fail-closed`.
  private let closed: (rules: ContainerGuard, host: Nftables)?
  private var events: BlockingConnection?
  /// By the container's process.
  private var children: [pid_t: ChildProcess] = [:]
  private var interfaces: Set<UInt32> = []
  private var nextLook = ContinuousClock.now
  private var reported: [String] = []

  init(_ plan: ContainerPlan) throws {
    self.plan = plan
    closed = try plan.guardRules.map { ($0, try Nftables()) }
  }

  func run() throws -> ExitStatus {
    if let closed { try closed.rules.loadGate(admitting: [], by: closed.host) }
    // At boot, containers start only after this.
    ServiceManager.notify("READY=1")
    while !Signals.pending().contains(where: [SIGTERM, SIGINT, SIGHUP].contains) {
      reapChildren()
      if events == nil { events = try? plan.engine.startEvents() }
      if hasEvents() || restoreGate() || interfaces != NetworkNamespace.ownInterfaces || .now >= nextLook { look() }
      Signals.wait(on: events.map { [$0.descriptor] } ?? [], timeout: Self.tick)
    }
    for child in children.values { child.signal(SIGTERM) }
    while !children.isEmpty {
      Signals.wait(on: [], timeout: Self.tick)
      _ = Signals.pending()
      reapChildren()
    }
    return .done
  }

  private func reapChildren() {
    for (process, child) in children where child.poll() != nil {
      children[process] = nil
      nextLook = min(nextLook, .now + Self.tick)
    }
  }

  /// Their content does not matter: the list of containers is the truth.
  private func hasEvents() -> Bool {
    guard let descriptor = events?.descriptor else { return false }
    var chunk = [UInt8](repeating: 0, count: 64 * 1024)
    let count = recv(descriptor, &chunk, chunk.count, Int32(MSG_DONTWAIT))
    if count == 0 || count < 0 && errno != EAGAIN { (events, nextLook) = (nil, min(nextLook, .now + Self.tick)) }
    return count > 0
  }

  /// Returns whether another program had removed it.
  private func restoreGate() -> Bool {
    guard let closed, !closed.rules.hasGate(closed.host) else { return false }
    try? closed.rules.loadGate(admitting: [], by: closed.host)
    return true
  }

  private func look() {
    // Before the engine is asked: it locks a container while it starts it, so it then tells the process of every selected container
    // that has one of these interfaces.
    interfaces = NetworkNamespace.ownInterfaces
    var problems: [String] = []
    do {
      let containers = try plan.engine.containers(plan.selector)
      if let closed {
        for network in containers.compactMap(\.network) where !network.isOwn { try closed.rules.loadSeal(in: network) }
        try closed.rules.loadGate(admitting: interfaces, by: closed.host)
      }
      problems = try containers.compactMap(capture)
    } catch { problems = [(error as? CommandFailure)?.message ?? "\(error)"] }
    for problem in problems where !reported.contains(problem) { Terminal.errorLine(problem) }
    reported = problems
    nextLook = .now + (problems.isEmpty ? Self.quietInterval : Self.tick)
  }

  /// Returns why a running container stays outside the mesh.
  private func capture(_ container: EngineContainer) throws -> String? {
    guard let process = container.process, children[process] == nil, container.network != nil else { return nil }
    if let obstacle = ContainerPlan.obstacle(container) { return obstacle }
    // Its connections would wait for the node.
    guard closed != nil || plan.client.isListening else { return "\(container.name) waits for node \(plan.client.node)" }
    var environment = currentEnvironment()
    environment["NOTIFY_SOCKET"] = nil
    children[process] = try ChildProcess(
      [ProgramArguments.all[0], "attach", "--pid=\(process)"] + plan.arguments(for: container), environment: environment,
      diesWithParent: true)
    return nil
  }
}
