import Inspection

extension AdminState {
  /// The errors that `top` currently shows, used to evaluate releases and trials.
  package func activeErrors() async -> [ActiveError] {
    let now = await overview.overview()
    return ActiveError.all(among: now.health.problems, in: now.graph)
  }
}
