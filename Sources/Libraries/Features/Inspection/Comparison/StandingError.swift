/// An error of `top` about a service, as releases and trials need it before a promotion. Services are `namespace/name`.
public struct StandingError: Sendable {
  public let text: String
  /// In milliseconds since 1970.
  let since: UInt64
  /// The replicas that are blamed, as `namespace/name@node`.
  var workloads: Set<String> = []
  /// Its service, and those that fail as a result.
  var failing: Set<String> = []
  /// Its service, the callers that it fails, and all whose calls lead to those.
  var upstream: Set<String> = []

  /// Whether it began with something that was done to one of these services, there or further down.
  public func follows(_ moment: UInt64, at services: Set<String>) -> Bool {
    CallSeriesSteps.step(at: since).number >= CallSeriesSteps.step(at: moment).number && !upstream.isDisjoint(with: services)
  }
}

extension StandingError {
  /// Each costs a walk through the graph, and `top` has the gravest first.
  private static let errorsMax: Int = 100

  public static func all(among problems: [MeshProblem], in graph: MeshGraph) -> [StandingError] {
    problems.filter { $0.level == .failing && $0.service != nil }.prefix(errorsMax).map { problem in
      let all = [problem] + problem.consequences
      let failed = graph.services.indices.filter { graph.services[$0].party.id == problem.service }
      let inbound = failed.flatMap { graph.services[$0].callers }
      let lines = all.filter { $0.service == problem.service }.flatMap { $0.lines ?? inbound }
      var open = lines.map { graph.lines[$0].from }
      var reached = Set(failed + open)
      while let index = open.popLast() {
        open += graph.services[index].callers.map { graph.lines[$0].from }.filter { reached.insert($0).inserted }
      }
      return StandingError(
        text: problem.text, since: problem.since, workloads: Set(problem.workloads),
        failing: Set(all.compactMap(\.service)), upstream: Set(reached.map { graph.services[$0].party.id }))
    }
  }
}
