import AdminProtocol
import Capture
import Problems

/// Compares running containers before and after `attach`.
struct ContainerComparison {
  /// As long as `mesh-workload@.service` waits for a registration.
  private static let timeout: Duration = .seconds(30)

  private let plan: ContainerPlan
  private let containers: [EngineContainer]
  /// The names of the containers that listened on a declared port.
  private let serving: Set<String>

  /// Refuses a container whose own firewall would stop its calls.
  init(before containers: [EngineContainer], _ plan: ContainerPlan) throws {
    self.plan = plan
    self.containers = containers
    for container in containers {
      let blocked = try? container.network?.inside { () throws(CaptureError) in
        try RedirectProbe.ofContainer.blockedAddressesBeforeCapture()
      }
      guard blocked?.isEmpty == false else { continue }
      let problem = ContainerProblems(plan: plan).blocked(container)
      throw CommandFailure("nothing was attached: \(problem.text)\n\(problem.remedy ?? "")")
    }
    let listening = containers.filter { container in
      let listeningPorts: Set<UInt16> = container.listeningPorts
      let declaredPorts: [UInt16] = (try? plan.request(for: container).ports) ?? []
      return declaredPorts.contains { listeningPorts.contains($0) }
    }
    serving = Set(listening.filter { plan.condition(of: $0) == nil }.map(\.name))
  }

  /// Notes on side effects that the applications will see, even though their calls still work.
  var notes: [String] {
    let unready = containers.compactMap { container in
      plan.condition(of: container).map {
        "the engine says that \(container.name) is \($0.rawValue), so it gets calls only while its service has no healthy replica"
      }
    }
    return unready + (containers.isEmpty ? [] : [AttachedUnit.noteOnTimeouts])
  }

  /// Returns once every container is a workload, and every container that served before is healthy.
  func requireSame(unit: String) async throws {
    let delay = if case .alike(let request) = plan.workloads { request.healthDelaySeconds ?? 0 } else { 0.0 }
    let deadline = ContinuousClock.now + Self.timeout + .seconds(delay)
    while let failure = difference(unit: unit) {
      guard ContinuousClock.now < deadline else { throw CommandFailure(failure) }
      try await Task.sleep(for: .milliseconds(100))
    }
  }

  private func difference(unit: String) -> String? {
    let workloads = ((try? plan.client.call(AdminAPI.workloads, query: "reasons=true")) ?? []).filter {
      $0.node == plan.client.node && $0.namespace == plan.namespace && $0.health != "leaving"
    }
    let differences = containers.filter { $0.network != nil }.compactMap { container -> String? in
      guard let workload = workloads.first(where: { $0.name == plan.workloadName(of: container) }) else {
        return "\(container.name) runs, but is not captured yet; see: journalctl -u \(unit)"
      }
      guard serving.contains(container.name), workload.health != "healthy" else { return nil }
      return "\(container.name) listened before, and is \(workload.health) now\(workload.reason.map { ": \($0)" } ?? "")"
    }
    guard !differences.isEmpty else { return nil }
    return (differences.map(Terminal.clean) + ["to go back: mesh-node detach \(plan.selector.option)"]).joined(separator: "\n")
  }
}
