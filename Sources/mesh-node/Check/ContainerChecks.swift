import Admin
import Capture
import Glibc

/// Compares the attached containers of this host with their workloads.
enum ContainerChecks {
  static func all(_ client: AdminClient) -> [CheckResult] {
    let attached = AttachedContainers.all
    guard !attached.isEmpty else { return [] }
    guard geteuid() == 0 else {
      return [.skipped(.ports, "the attached containers were not looked at", fix: "run this as root")]
    }
    let workloads = ((try? client.call(AdminAPI.workloads)) ?? []).filter { $0.node == client.node }
    return attached.flatMap { one -> [CheckResult] in
      guard let plan = try? ContainerPlan(one), !plan.engine.isStopped,
        let containers = try? plan.engine.containers(one.selector).filter({ plan.selects($0) && $0.process != nil })
      else { return [.skipped(.ports, "the engine does not answer for \(one.selector)", fix: "start it")] }
      let results =
        containers.sorted { $0.name < $1.name }.compactMap { judge($0, plan, one, workloads) } + late(containers, plan)
      return results.isEmpty ? [.ok(.ports, "\(one.selector) is captured: \(containers.count) running")] : results
    }
  }

  private static func judge(
    _ container: EngineContainer, _ plan: ContainerPlan, _ attached: AttachedContainers, _ workloads: [WorkloadInfo]
  ) -> CheckResult? {
    guard
      let workload = workloads.first(where: { $0.namespace == plan.namespace && $0.name == plan.workloadName(of: container) })
    else {
      return .error(
        .ports, plan.obstacle(container) ?? "the container \(container.name) is attached, but not captured",
        why: "no policy applies to it", fix: "journalctl -u \(attached.unit)")
    }
    let open = container.openPorts.subtracting(workload.ports).sorted().map { "\($0)" }
    guard !open.isEmpty else { return nil }
    return .warning(
      .ports, "the container \(container.name) listens on \(open.joined(separator: ", ")), which is not captured",
      why: "no policy applies there, and calls to the service's name do not reach it",
      fix: "run mesh-node attach \(attached.selector.option) again, with that --port")
  }

  private static func late(_ containers: [EngineContainer], _ plan: ContainerPlan) -> [CheckResult] {
    let names = containers.filter { $0.runtime != DockerDaemonFile.runtime }.map(\.name).sorted()
    // Only Docker takes the runtime.
    guard !names.isEmpty, !plan.engine.socketPath.contains("podman") else { return [] }
    return [
      .warning(
        .ports, "\(names.joined(separator: ", ")) \(names.count == 1 ? "starts" : "start") without the mesh's runtime",
        why: "the first calls after a start pass the mesh by", fix: "mesh-node container-runtime install, and make them anew")
    ]
  }
}
