/// CUSTOM policies whose authorizers are themselves guarded by CUSTOM policies, in a circle.
struct AuthorizerCycles {
  static let analyzer = Analyzer("authz.ProviderCycleAnalyzer", "authorizers that have to ask each other before they answer") {
    input, report in
    let cycles = AuthorizerCycles(input)
    for policy in cycles.policies {
      guard let cycle = cycles.cycle(through: policy) else { continue }
      report.add(
        Code.authorizerCycle, policy, at: .spec / "provider" / "name",
        "authorizers ask each other in a circle (\(cycle.joined(separator: " → "))): calls that go round it are denied; "
          + "leave the authorizers' own paths out of one of the policies")
    }
  }

  private let policies: [AnalyzedResource]
  /// The policies that guard the workloads of each provider.
  private var guards: [String: [AnalyzedResource]] = [:]

  private init(_ input: AnalysisInput) {
    policies = input.all("AuthorizationPolicy").filter { $0.spec["action"].text == "CUSTOM" }
    for provider in input.meshConfig["extensionProviders"].items {
      guard let name = provider["name"].text,
        let service = provider["envoyExtAuthzHttp"]["service"].text ?? provider["envoyExtAuthzGrpc"]["service"].text
      else { continue }
      let host = (service.split(separator: "/").last ?? "").split(separator: ".").map(String.init)
      guard let short = host.first else { continue }
      let namespace = host.count > 1 ? host[1] : input.rootNamespace
      // Without a Service object, the name comes from `mesh-node run --service`, which sets the `app` label.
      let labels = input.find("Service", short, from: namespace)?.spec["selector"].textMap ?? ["app": short]
      // An authorizer is never asked about calls to itself.
      guards[name] = policies.filter { policy in
        guard Self.provider(of: policy) != name, [namespace, input.rootNamespace].contains(policy.namespace) else {
          return false
        }
        if policy.targets.isEmpty { return Labels.match(policy.spec["selector"]["matchLabels"].textMap, labels) }
        return policy.targets.contains { $0["kind"].text == "Service" && $0["name"].text == short }
      }
    }
  }

  private static func provider(of policy: AnalyzedResource) -> String { policy.spec["provider"]["name"].text ?? "" }

  /// Returns the chain of authorizers that leads from this policy back to itself, if there is one.
  private func cycle(through policy: AnalyzedResource) -> [String]? {
    let first = Self.provider(of: policy)
    var ways = [[first]]
    var seen: Set = [first]
    while let way = ways.popLast() {
      for next in way.last.flatMap({ guards[$0] }) ?? [] {
        if next.label == policy.label { return way + [first] }
        let provider = Self.provider(of: next)
        if seen.insert(provider).inserted { ways.append(way + [provider]) }
      }
    }
    return nil
  }
}
