import AdminProtocol
import Capture
import Glibc
import Primitives
import Problems

/// Compares this host's attached containers with their workloads. It works even if `ContainerFollower` is not running.
enum ContainerChecks {
  static func added(to results: [CheckResult], _ client: AdminClient) -> [CheckResult] {
    let attached = AttachedContainers.all
    guard !attached.isEmpty else { return results }
    guard geteuid() == 0 else {
      return results + [.skipped(.ports, "the attached containers were not looked at", fix: "run this as root")]
    }
    let workloads = ((try? client.call(AdminAPI.workloads)) ?? []).filter { $0.node == client.node }
    let own = attached.flatMap { one -> [CheckResult] in
      guard let plan = try? ContainerPlan(one), !plan.engine.isStopped,
        let containers = try? plan.engine.containers(one.selector).filter(plan.selects).oneForEachNetwork
      else { return [.skipped(.ports, "the engine does not answer for \(one.selector)", fix: "start it")] }
      let problems = problems(of: containers, plan, workloads)
      return problems.isEmpty
        ? [.ok(.ports, "\(one.selector) is captured: \(containers.count) running")] : problems.map(ProblemChecks.result)
    }
    return results + own.filter { one in !results.contains { $0.finding == one.finding } }
  }

  private static func problems(of containers: [EngineContainer], _ plan: ContainerPlan, _ workloads: [WorkloadInfo])
    -> [Problem]
  {
    let words = ContainerProblems(plan: plan)
    let names = Set(workloads.filter { $0.namespace == plan.namespace }.map(\.name))
    let uncaptured = containers.sorted { $0.name < $1.name }.filter { !names.contains(plan.workloadName(of: $0)) }
    return uncaptured.map(words.uncaptured) + [words.late(containers)].compactMap(\.self)
  }
}
