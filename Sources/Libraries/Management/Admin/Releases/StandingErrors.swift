import Inspection

extension AdminState {
  /// What `top` has now, for the judges of releases and trials.
  package func standingErrors() async -> [StandingError] {
    let now = await overview.overview()
    return StandingError.all(among: now.health.problems, in: now.graph)
  }
}
