/// An ongoing `top` error that releases and trials check before a promotion. Services are `namespace/name`.
public struct ActiveError: Sendable {
  public let text: String
  /// When the error began, in Unix milliseconds.
  let since: UInt64
  /// The replicas that are blamed, as `namespace/name@node`.
  var workloads: Set<String> = []
  /// The faulty service, and the services that fail or may fail because of it.
  var failing: Set<String> = []
  /// The faulty service, its failing callers, and all their transitive callers.
  var upstream: Set<String> = []

  /// Whether the error began with a change made to one of these services, in that service or one that it depends on.
  public func follows(_ moment: UInt64, at services: Set<String>) -> Bool {
    CallSeriesSteps.step(at: since).number >= CallSeriesSteps.step(at: moment).number && !upstream.isDisjoint(with: services)
  }
}

extension ActiveError {
  /// Limited because each error costs a graph traversal. `top` lists the most severe first.
  private static let errorsMax: Int = 100

  public static func all(among problems: [MeshProblem], in graph: MeshGraph) -> [ActiveError] {
    problems.filter { ($0.level == .failing || $0.holdsPromotions) && $0.service != nil }.prefix(errorsMax).map { problem in
      let all = [problem] + problem.consequences
      let failed = graph.services.indices.filter { graph.services[$0].party.id == problem.service }
      let inbound = failed.flatMap { graph.services[$0].callers }
      let lines = all.filter { $0.service == problem.service }.flatMap { $0.lines ?? inbound }
      var open = lines.map { graph.lines[$0].from }
      var reached = Set(failed + open)
      while let index = open.popLast() {
        open += graph.services[index].callers.map { graph.lines[$0].from }.filter { reached.insert($0).inserted }
      }
      return ActiveError(
        text: problem.text, since: problem.since, workloads: Set(problem.workloads),
        failing: problem.mayAffect.union(all.compactMap(\.service)), upstream: Set(reached.map { graph.services[$0].party.id }))
    }
  }
}
