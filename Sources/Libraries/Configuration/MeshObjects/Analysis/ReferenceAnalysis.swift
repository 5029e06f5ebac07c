/// Finds dangling references in routes. Istio's analyzers report the obvious ones at Istio's severities, and one of our own warns
/// about the rest.
enum ReferenceAnalysis {
  private static let routeKinds: Set<ObjectKind> = [.httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .udpRoute, .ingress]

  static let analyzers: [Analyzer] = [
    Analyzer("gateway.Parameters", "Gateways and classes whose ConfigMap of parameters is missing", .everything) {
      input, report in
      rules(for: [.kubernetesGateway, .gatewayClass], input, &report) {
        $0.path.name == "parametersRef" && $0.isEvident ? .error : nil
      }
    },
    Analyzer("routes.Destinations", "destinations that the clients of a route do not see", .everything) { input, report in
      for (service, problem) in problems(ofVirtualServicesIn: input) where !problem.isEvident {
        report.add(problem, of: service, as: .warning)
      }
      rules(for: routeKinds, input, &report) { $0.isOfDestination ? .warning : nil }
    },
    Analyzer("mesh.References", "all else that apply warns of between objects", .rest) { input, report in
      rules(for: Set(ObjectKind.allCases), input, &report) { problem in
        if problem.code == Finding.Code.foreignHost { return .error }
        let seesLiveMesh: Bool = input.guardFacts != nil
        if seesLiveMesh { return min(problem.severity, .warning) }
        // An object that is missing from the files may still exist in the cluster.
        if problem.isOfDestination || problem.path.name == "selector" { return nil }
        let mayExistInCluster: Bool = problem.code == Finding.Code.referenceNotFound && problem.path.name != "sectionName"
        return min(problem.severity, mayExistInCluster ? .info : .warning)
      }
    },
  ]

  /// Runs the reference checks that `apply` uses, and reports each problem at the severity that `level` returns.
  private static func rules(
    for kinds: Set<ObjectKind>, _ input: AnalysisInput, _ report: inout AnalysisReport,
    level: (References.Problem) -> Finding.Severity?
  ) {
    let index = input.index
    var rules = References(GuardAnalysis.settings(of: input), index, directory: input.directory)
    for resource in input.configuration where !resource.source.isEmpty {
      guard let object = resource.object, kinds.contains(object.key.kind), index.discovered.contains(object.key) else {
        continue
      }
      for problem in rules.problems(of: object) {
        guard let severity = level(problem) else { continue }
        report.add(problem.code, resource, at: problem.path, problem.reason, hint: problem.hint, severity: severity)
      }
    }
  }

  @Sendable static func hosts(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for (service, problem) in problems(ofVirtualServicesIn: input)
    where problem.isEvident && problem.subject != .subset && problem.subject != .gateway {
      report.add(problem, of: service)
    }
  }

  @Sendable static func subsets(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for (service, problem) in problems(ofVirtualServicesIn: input)
    where problem.isEvident && problem.subject == .subset {
      report.add(problem, of: service)
    }
  }

  /// VirtualServices are read as raw documents, since Istio's analyzers also check invalid ones.
  private static func problems(ofVirtualServicesIn input: AnalysisInput) -> [(AnalyzedResource, UnresolvedReference)] {
    // `apply` checks the routes itself.
    let isForApply: Bool = input.storedDirectory != nil
    if isForApply { return [] }
    let resolver = ReferenceResolver(input.index, GuardAnalysis.settings(of: input), directory: input.directory)
    return input.all("VirtualService").flatMap { service in
      let key = ObjectKey(kind: .virtualService, namespace: service.namespace, name: service.name)
      return resolver.problems(ofVirtualService: key, service.spec).map { (service, $0) }
    }
  }
}
