import SnapshotModel

/// Rate limits for the whole mesh, which stand in several objects.
enum RateLimitAnalysis {
  static let analyzers = [
    Analyzer("ratelimit.Domain", "rate limits whose numbers nobody has", domains),
    Analyzer("ratelimit.Path", "rate limits that count each query by itself", paths),
  ]

  /// A filter's domain is in a ConfigMap, or the service that it names is one of the mesh.
  @Sendable private static func domains(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    var known: Set<String> = []
    for map in input.all("ConfigMap") {
      known.formUnion(RateLimitConfiguration.domains(in: ConfigMap(data: map.root["data"].textMap)).map(\.name))
    }
    let services = Set(input.all("Service").map { "\($0.name).\($0.namespace)." })
    let hosts = Set(input.all("ServiceEntry").flatMap { $0.spec["hosts"].texts })
    let all = PatchAnalysis.patches(in: input)
    let definitions = PatchDefinitions(all.map(\.placed), rootNamespace: input.rootNamespace)
    for written in all {
      guard let limit = written.patch.effects[RateLimitPolicy.self], !known.contains(limit.filter.domain) else { continue }
      let host = definitions.effects(of: written.placed).askedService?.host ?? ""
      if hosts.contains(host) || services.contains(where: "\(host).".hasPrefix) { continue }
      report.add(
        .referenceNotFound, written.resource, at: written.path / "patch",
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
          .countedWithQuery, resource, at: (.spec / "configPatches")[index] / "patch",
          "':path' has the query: /productpage and /productpage?u=normal are counted apart")
      }
    }
  }
}
