import SnapshotModel

/// Checks the workloads, namespaces and external authorizers that authorization policies refer to.
enum AuthorizationAnalysis {
  static let analyzers = [
    Analyzer(
      "authz.AuthorizationPoliciesAnalyzer", "authorization policies for no workload, or about unknown namespaces", .workloads,
      policies),
    Analyzer(
      "authz.ExtensionProviderAnalyzer", "policies whose authorizer nobody knows, and providers without a service", providers),
  ]

  /// Reports CUSTOM policies whose authorizer the MeshConfig lacks, and providers there whose service or port does not exist.
  @Sendable private static func providers(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let providers = input.meshConfig["extensionProviders"].items
    let authorizerKinds = ["envoyExtAuthzHttp", "envoyExtAuthzGrpc"]
    let known = providers.filter { provider in authorizerKinds.contains { provider[$0].exists } }.compactMap { $0["name"].text }
    for policy in input.all("AuthorizationPolicy") where policy.spec["action"].text == "CUSTOM" {
      guard let name = policy.spec["provider"]["name"].text, !known.contains(name) else { continue }
      report.add(
        Code.referenceNotFound, policy, at: .spec / "provider" / "name",
        "extensionProviders of the mesh's configuration has no authorizer '\(name)': what the policy matches is denied")
    }
    guard let mesh = input.all("ConfigMap").first(where: { $0.label == MeshConfiguration.key.description }) else { return }
    let directory = input.directory
    for (index, provider) in providers.enumerated() {
      for kind in authorizerKinds + ["opentelemetry", "zipkin", "envoyOtelAls", "envoyHttpAls", "envoyTcpAls"] {
        guard let service = provider[kind]["service"].text, let name = provider["name"].text else { continue }
        // A service is written `namespace/host` or `host`. In the second form, the host's second label is its namespace.
        let parts = service.split(separator: "/", maxSplits: 1).map(String.init)
        let labels = (parts.last ?? "").split(separator: ".").map(String.init)
        let namespace = if parts.count == 2 { parts[0] } else if labels.count > 1 { labels[1] } else { input.rootNamespace }
        let port = provider[kind]["port"].number ?? provider[kind]["port"].text.flatMap { Int($0) }
        let host = directory.candidates(for: parts.last ?? "", from: namespace, exportTo: []).first
        let ports = host?.ports ?? []
        let isPortValid: Bool = ports.isEmpty || (port.map(ports.contains) ?? true)
        if host != nil, isPortValid { continue }
        let missing = host == nil ? "no service '\(service)'" : "no port \(port ?? 0) of the service '\(service)'"
        let field = host == nil ? "service" : "port"
        report.add(
          Code.referenceNotFound, mesh,
          at: (.root / "data" / MeshConfiguration.dataKey / "extensionProviders")[index] / kind / field,
          authorizerKinds.contains(kind)
            ? "the authorizer '\(name)' cannot be asked, as there is \(missing): what policies with this provider match is denied"
            : "the provider '\(name)' is told nothing, as there is \(missing)")
      }
    }
  }

  @Sendable private static func policies(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let workloads = Dictionary(grouping: input.pods.filter { InjectionAnalysis.isInMesh($0, input) }, by: \.namespace)
    let namespaces = input.namespaces
    for policy in input.all("AuthorizationPolicy") {
      selection(of: policy, workloads, input, &report)
      for (index, rule) in policy.spec["rules"].items.enumerated() {
        for (position, item) in rule["from"].items.enumerated() {
          let path = ((.spec / "rules")[index] / "from")[position] / "source"
          for field in ["namespaces", "notNamespaces"] {
            for (place, name) in item["source"][field].texts.enumerated()
            where !namespaces.contains(where: { matches($0, name) }) {
              report.add(Code.referenceNotFound, policy, at: (path / field)[place], "no namespace is called '\(name)'")
            }
          }
        }
      }
    }
  }

  /// Returns the `AnalyzedResource.label` of each policy that selects no workload.
  static func policiesWithoutWorkload(_ input: AnalysisInput) -> Set<String> {
    var report = AnalysisReport()
    policies(input, &report)
    return Set(report.findings.filter { $0.code == Code.noMatchingWorkloads }.map(\.object))
  }

  private static func selection(
    of policy: AnalyzedResource, _ workloads: [String: [AnalyzedResource]], _ input: AnalysisInput,
    _ report: inout AnalysisReport
  ) {
    // A policy with target references names its targets explicitly.
    if !policy.targets.isEmpty { return }
    let selector = policy.spec["selector"]["matchLabels"].textMap
    let isForAll = policy.namespace == input.rootNamespace
    if isForAll && selector.isEmpty { return }
    let candidates = isForAll ? workloads.values.flatMap { $0 } : workloads[policy.namespace] ?? []
    if candidates.contains(where: { Labels.match(selector, $0.labels) }) { return }
    if selectsGateway(PolicyTarget(matchLabels: selector, references: []), of: policy.namespace, input) { return }
    let reason =
      selector.isEmpty
      ? "the namespace \(policy.namespace) has no workload" : "no workload has the labels \(GatewayAnalysis.text(selector))"
    report.add(Code.noMatchingWorkloads, policy, at: selector.isEmpty ? .spec : .spec / "selector", reason)
  }

  /// Whether the target selects a node's gateway, from any namespace, or a Gateway by its Pod labels.
  private static func selectsGateway(_ target: PolicyTarget, of namespace: String, _ input: AnalysisInput) -> Bool {
    if let name = target.selectedGateway, input.find(.kubernetesGateway, name, from: namespace) != nil { return true }
    for gateway in input.all(.kubernetesGateway) where gateway.namespace == namespace || namespace == input.rootNamespace {
      if let placement = GatewayAPI.Placement(gateway, in: input), target.singlesOut(placement.podLabels) { return true }
    }
    return input.pods.contains { pod in
      pod.namespace == input.controlNamespace && pod.name.hasPrefix("istio-ingressgateway")
        && !GatewayLabels.isNamed(pod.labels) && target.singlesOut(pod.labels)
    }
  }

  /// Whether the namespace matches the pattern, which may be `*` or begin or end with `*`.
  private static func matches(_ namespace: String, _ pattern: String) -> Bool {
    let name = namespace.lowercased()
    let pattern = pattern.lowercased()
    if pattern.hasPrefix("*") { return name.hasSuffix(pattern.dropFirst()) }
    return pattern.hasSuffix("*") ? name.hasPrefix(pattern.dropLast()) : name == pattern
  }
}

extension GatewayAPI.Placement {
  /// nil for a Gateway that cannot be decoded, and so is served nowhere.
  fileprivate init?(_ resource: AnalyzedResource, in input: AnalysisInput) {
    guard let object = resource.object, case .kubernetesGateway(let gateway) = object.spec else { return nil }
    self.init(gateway, object.key, of: object) { input.find($0)?.object }
  }
}
