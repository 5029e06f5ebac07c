import AdminProtocol
import Capture
import Primitives

/// Implements `mesh-node detach`.
struct Detachment {
  let units: [AttachedUnit]
  let containers: [AttachedContainers]
  /// nil without a cluster file.
  let client: AdminClient?
  let isOfAll: Bool

  /// Warns before it acts, and returns the lines of a report.
  func run() async throws -> [String] {
    let files = units.map(\.optionsFile) + containers.map(\.optionsFile)
    let ofContainers = containers.flatMap { [$0.optionsFile.service].compactMap(\.self) + $0.servicesOfProject(client) }
    let services = units.compactMap(\.optionsFile.service) + ofContainers
    let all = ((try? client?.call(AdminAPI.workloads)) ?? []).filter { $0.health != "leaving" }
    let leaving = all.filter { workload in
      guard workload.node == client?.node else { return false }
      let isOfUnit: Bool = units.contains {
        $0.optionsFile.service?.namespace == workload.namespace && $0.optionsFile.workload == workload.name
      }
      return isOfUnit || ofContainers.contains { $0 == (workload.namespace, workload.service ?? workload.serviceAccount) }
    }
    let calls = BrokenCalls(client: client)
    let checked = CheckedServices(of: files, client: client)
    let warnings =
      calls.warnings(of: services, staying: all.filter { !leaving.contains($0) }) + checked.warnings(without: leaving)
    warnings.forEach(Terminal.warn)
    let callers = containers.flatMap { possibleCallers(of: $0, calls) }.sorted()
    for file in units.map(\.optionsFile) {
      guard let namespace = file.service?.namespace, let workload = file.workload else { continue }
      _ = try? client?.call(AdminAPI.detach, ["namespace": namespace, "workload": workload])
    }
    let groups = units.flatMap(\.optionsFile.controlGroups)
    try AttachedUnit.detach(units)
    for attached in containers { try attached.detach() }
    do {
      // `detach --all` removes the whole table afterwards.
      if !groups.isEmpty, !isOfAll { try HostFirewall.removeRefusals(of: groups) }
    } catch {
      throw CommandFailure("the ports stay closed: \(error)\nstart the node, or open all ports: mesh-node detach --all")
    }
    for (namespace, name) in services + checked.emptied {
      if let warning = await client?.forgetDetached(name, in: namespace) { Terminal.warn(warning) }
    }
    var lines = (units.map(\.unit) + containers.map(\.selector.description)).map { "\($0) is detached" }
    let mayCacheAddresses = callers + (units.isEmpty ? [] : DetachedUnits.running)
    if !mayCacheAddresses.isEmpty {
      lines.append(
        "a program that looks up a name only once, as nginx does, hangs on the mesh's address until it is restarted; "
          + "that may be: \(mayCacheAddresses.joined(separator: ", "))")
    }
    return lines + openConnections
  }

  /// The names of the running containers, except those that are known only to answer calls.
  private func possibleCallers(of attached: AttachedContainers, _ calls: BrokenCalls) -> [String] {
    guard let plan = try? ContainerPlan(attached), !plan.engine.isStopped else { return [] }
    let running = ((try? plan.engine.containers(attached.selector)) ?? []).filter { plan.selects($0) && $0.process != nil }
    return running.filter { container in
      (try? plan.request(for: container)).map { !calls.onlyAnswers($0.service, in: $0.namespace) } ?? true
    }.map(\.name)
  }

  private var openConnections: [String] {
    guard let status = try? client?.call(AdminAPI.status) else { return [] }
    let replaced = status.replacedProcesses.compactMap(\.connections).reduce(0, +)
    let count = status.leftoverConnections + replaced
    guard count > 0 else { return [] }
    let part = replaced > 0 ? ", \(replaced) of them in replaced processes" : ""
    return [
      "open connections that still pass the node: \(count)\(part); those of pools and clusters end only with a restart of their unit",
      "stop the node only when mesh-node status shows none",
    ]
  }
}
