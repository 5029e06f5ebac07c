/// Namespaces that the mesh does not see (Istio, `discoverySelectors`).
enum DiscoveryAnalysis {
  static let analyzers = [
    Analyzer("mesh.DiscoverySelectors", "namespaces whose objects the mesh does not see", unseen)
  ]

  @Sendable private static func unseen(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let namespaces = input.discovered
    guard !namespaces.selectors.isEmpty else { return }
    let isOwn = { (resource: AnalyzedResource) in resource.label == MeshConfiguration.key.description }
    for resource in input.configuration
    where !isOwn(resource) && !resource.namespace.isEmpty && !namespaces.contains(resource.namespace) {
      report.add(.ignored(in: resource.namespace), of: resource)
    }
  }
}
