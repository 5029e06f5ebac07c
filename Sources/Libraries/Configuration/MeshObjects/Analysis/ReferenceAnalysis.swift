/// What routes name in vain. Istio's analyzers report what is evident at Istio's levels; one of the mesh's own warns of the rest.
enum ReferenceAnalysis {
  private static let routeKinds: [ObjectKind] = [.httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .udpRoute, .ingress]

  @Sendable static func hosts(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    guard input.storedDirectory == nil else { return }
    for (service, problem) in problems(ofVirtualServicesIn: input, resolver(of: input))
    where problem.isEvident && problem.subject != .subset && problem.subject != .gateway {
      report.add(problem, of: service)
    }
  }

  @Sendable static func subsets(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    guard input.storedDirectory == nil else { return }
    for (service, problem) in problems(ofVirtualServicesIn: input, resolver(of: input))
    where problem.isEvident && problem.subject == .subset {
      report.add(problem, of: service)
    }
  }

  @Sendable static func clients(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    guard input.storedDirectory == nil else { return }
    let resolver = resolver(of: input)
    for (service, problem) in problems(ofVirtualServicesIn: input, resolver) where !problem.isEvident {
      report.add(problem, of: service, as: .warning)
    }
    let classes = (input.all("IngressClass") + input.all("ConfigMap")).compactMap(\.object)
    for route in routeKinds.flatMap({ input.all($0.documentKind) }) {
      guard let object = route.object, object.foreignClass(among: { key in classes.first { $0.key == key } }) == nil else {
        continue
      }
      for problem in resolver.problems(of: object) { report.add(problem, of: route, as: .warning) }
    }
  }

  private static func problems(
    ofVirtualServicesIn input: AnalysisInput, _ resolver: ReferenceResolver
  ) -> [(AnalyzedResource, UnresolvedReference)] {
    input.all("VirtualService").flatMap { service in
      let key = ObjectKey(kind: .virtualService, namespace: service.namespace, name: service.name)
      return resolver.problems(ofVirtualService: key, service.spec).map { (service, $0) }
    }
  }

  /// Only the objects that decide who follows a route are decoded. One that is invalid would be refused, so it decides nothing.
  private static func resolver(of input: AnalysisInput) -> ReferenceResolver {
    let delegation = input.all("VirtualService").filter { service in
      service.spec["hosts"].items.isEmpty || service.spec["http"].items.contains { $0["delegate"].exists }
    }
    let kinds = ["GatewayClass", "ListenerSet", "XListenerSet", "ReferenceGrant", "Sidecar", "ConfigMap"]
    let resources = delegation + input.all(.istioGateway) + input.all(.kubernetesGateway) + kinds.flatMap { input.all($0) }
    let index = ConfigurationIndex(resources.compactMap(input.stored), domain: input.domain)
    return ReferenceResolver(index, GuardAnalysis.settings(of: input), directory: input.directory)
  }
}
