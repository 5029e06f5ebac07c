/// Finds exports without a service, routes that other sites' callers bypass, and ALLOW rules that an export widens, since a
/// namespace or account without a trust domain matches every site.
enum ExportAnalysis {
  @Sendable static func run(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let exports: [AnalyzedResource] = input.all("ServiceExport")
    if exports.isEmpty { return }
    let services: [String: [AnalyzedResource]] = Dictionary(grouping: input.all("Service"), by: \.fullName)
    let directory = input.directory
    for export in exports where !directory.has(called: "\(export.name).\(export.namespace)") {
      report.add(
        Code.exportWithoutService, export, at: .root / "metadata" / "name", "there is no service \(export.fullName) to export")
    }
    subsetRoutes(to: exports, input, &report)
    let byNamespace: [String: [AnalyzedResource]] = Dictionary(grouping: exports, by: \.namespace)
    let root: String = input.meshConfig["rootNamespace"].text ?? "istio-system"
    for policy in input.all("AuthorizationPolicy") where (policy.spec["action"].text ?? "ALLOW") == "ALLOW" {
      let candidates: [AnalyzedResource] = policy.namespace == root ? exports : byNamespace[policy.namespace] ?? []
      guard let export = candidates.first(where: { mayApply(policy, to: $0, services[$0.fullName]?.first) }) else { continue }
      for (index, rule) in policy.spec["rules"].items.enumerated() where ignoresDomain(rule) {
        report.add(
          Code.openToOtherSites, policy, at: (.spec / "rules")[index],
          "\(export.fullName) is exported, and this rule names namespaces or accounts without a trust domain, so it admits those of "
            + "every other site, too; add trustDomains, or write principals")
      }
    }
  }

  /// Reports VirtualServices that route an exported service to subsets, since callers of other sites do not follow them.
  private static func subsetRoutes(to exports: [AnalyzedResource], _ input: AnalysisInput, _ report: inout AnalysisReport) {
    let byHost: [String: AnalyzedResource] = Dictionary(exports.map { ("\($0.name).\($0.namespace).svc.\(input.domain)", $0) })
    { $1 }
    for rule in input.all("VirtualService") {
      let destinations: [DocumentTree] = ["http", "tcp", "tls"].flatMap { rule.spec[$0].items }.flatMap { $0["route"].items }
      guard destinations.contains(where: { $0["destination"]["subset"].exists }) else { continue }
      for (index, host) in rule.spec["hosts"].texts.enumerated() {
        guard let export = byHost[HostName.resolve(host, namespace: rule.namespace, domain: input.domain)] else { continue }
        let reason: String =
          "\(export.fullName) is exported, and the routes of \(rule.label) do not hold for callers of other sites, who reach all its workloads"
        let hint: String = "narrow the Service's selector, or route in each calling site"
        report.add(Code.routeOfExport, rule, at: (.spec / "hosts")[index], reason, hint: hint)
        report.add(Code.routeOfExport, export, at: .root / "metadata" / "name", reason, hint: hint)
      }
    }
  }

  /// True unless the policy's targets or labels rule the service out.
  private static func mayApply(_ policy: AnalyzedResource, to export: AnalyzedResource, _ service: AnalyzedResource?) -> Bool {
    let targets: [DocumentTree] = policy.targets
    guard targets.isEmpty else { return targets.contains { $0["kind"].text == "Service" && $0["name"].text == export.name } }
    // Only the Service's selector is known of its workloads' labels. Without a selector, assume the usual `app` label.
    let serviceSelector: [String: String] = service?.spec["selector"].textMap ?? [:]
    let labels: [String: String] = serviceSelector.isEmpty ? ["app": export.name] : serviceSelector
    let selector: [String: String] = policy.spec["selector"]["matchLabels"].textMap
    let agreesOnGatewayLabel: Bool = selector["istio"] == labels["istio"]
    let contradictsLabels: Bool = selector.contains { labels[$0.key] != nil && labels[$0.key] != $0.value }
    return agreesOnGatewayLabel && !contradictsLabels
  }

  /// Whether the rule admits callers by namespace or account, without limiting them to a trust domain or to addresses.
  private static func ignoresDomain(_ rule: DocumentTree) -> Bool {
    let keys: Set<String> = Set(rule["when"].items.filter { $0["values"].exists }.compactMap { $0["key"].text })
    guard keys.isDisjoint(with: ["source.principal", "source.trustDomain"]) else { return false }
    let namesAccount: Bool = !keys.isDisjoint(with: ["source.namespace", "source.serviceAccount"])
    let sources: [DocumentTree] = rule["from"].items.map { $0["source"] }
    if sources.isEmpty { return namesAccount }
    return sources.contains { source in
      if source["trustDomains"].exists || source["ipBlocks"].exists { return false }
      let principals: [String] = source["principals"].texts
      guard principals.isEmpty else { return principals.contains { $0.hasPrefix("*/") } }
      return namesAccount || source["namespaces"].exists || source["serviceAccounts"].exists
    }
  }
}
