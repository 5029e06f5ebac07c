import SnapshotModel

/// Checks global rate limits, whose configuration is spread over several objects.
enum RateLimitAnalysis {
  static let analyzers = [
    Analyzer("ratelimit.Domain", "rate limits whose numbers nobody has", domains),
    Analyzer("ratelimit.Path", "rate limits that count each query by itself", paths),
  ]

  /// Checks that each rate limit filter has its domain in a ConfigMap, or names a rate limit service in the mesh.
  @Sendable private static func domains(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    var known: Set<String> = []
    for map in input.all("ConfigMap") {
      known.formUnion(RateLimitConfiguration.domains(in: ConfigMap(data: map.root["data"].textMap)).map(\.name))
    }
    let directory = input.directory
    let all = PatchAnalysis.patches(in: input)
    let definitions = PatchDefinitions(all.map(\.placed), rootNamespace: input.rootNamespace)
    for written in all {
      guard let limit = written.patch.effects[RateLimitPolicy.self], !known.contains(limit.filter.domain) else { continue }
      let host = definitions.effects(of: written.placed).askedService?.host ?? ""
      if directory.has(called: host) { continue }
      report.add(
        Code.referenceNotFound, written.resource, at: written.path / "patch",
        "no ConfigMap has limits for the domain '\(limit.filter.domain.prefix(80))', and the mesh has no rate-limit service")
    }
  }

  @Sendable private static func paths(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for resource in input.all("EnvoyFilter") {
      for (index, patch) in (resource.envoyFilter?.patches ?? []).enumerated() {
        let actions = patch.effects[RouteDescriptors.self]?.rules.flatMap(\.actions) ?? []
        let countsTargets = actions.contains { action in
          if case .requestHeader(let name, _, _) = action { name.elementsEqual(":path".utf8) } else { false }
        }
        guard countsTargets else { continue }
        report.add(
          Code.countedWithQuery, resource, at: (.spec / "configPatches")[index] / "patch",
          "':path' has the query: /productpage and /productpage?u=normal are counted apart")
      }
    }
  }
}
