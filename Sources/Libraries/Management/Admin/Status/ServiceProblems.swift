import Inspection

/// The problems that `top` reports for one service.
struct ServiceProblems {
  /// The service's own problems, and the problems that cause them.
  let causes: [MeshProblem]
  /// The replicas that are at fault, by `namespace/name@node`.
  let blamed: [String: HealthLevel]

  /// - Parameter id: `namespace/name`
  init(of id: String, in health: MeshHealth) {
    causes = health.problems.filter { ([$0] + $0.consequences).contains { $0.service == id } }
    let all = causes + causes.flatMap(\.consequences)
    blamed = Dictionary(all.flatMap { problem in problem.workloads.map { ($0, problem.level) } }) { max($0, $1) }
  }

  /// A replica can pass its health check and still be at fault.
  func remark(on workload: String) -> String? {
    blamed[workload].map { $0 == .failing ? "its calls fail" : "its calls are at risk" }
  }
}
