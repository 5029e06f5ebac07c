import MeshObjects

extension DestinationRuleIndex {
  /// The merged result of the rules for one host. It is compared by identity, and recreated when a rule changes.
  final class Merged: Sendable {
    /// `namespace/name` of the first rule.
    let name: String
    let host: String
    let exportTo: Set<String>
    let workloadSelector: [String: String]?
    let trafficPolicy: DestinationRule.TrafficPolicy?
    let subsets: [DestinationRule.Subset]
    /// Whether endpoint priorities are computed from the client's labels.
    let usesClientLabels: Bool
    /// Whether TLS takes its certificates from a Secret.
    let usesCredentials: Bool
    private let subsetPositions: [String: Int]

    init(_ draft: Draft) {
      name = draft.name
      host = draft.host
      exportTo = draft.exportTo
      workloadSelector = draft.workloadSelector
      trafficPolicy = draft.trafficPolicy
      subsets = draft.subsets
      subsetPositions = Dictionary(draft.subsets.enumerated().map { ($1.name, $0) }) { first, _ in first }
      let policies = [draft.trafficPolicy] + draft.subsets.map(\.trafficPolicy)
      let blocks = policies.compactMap { $0 }.flatMap { [$0.blocks] + $0.portLevelSettings.map(\.blocks) }
      usesClientLabels = blocks.contains { !($0.loadBalancer?.locality?.failoverPriority.isEmpty ?? true) }
      usesCredentials = blocks.contains { $0.tls?.credentialName != nil }
    }

    func subset(_ name: String) -> DestinationRule.Subset? { subsetPositions[name].map { subsets[$0] } }
  }

  struct Draft {
    let name: String
    let host: String
    let exportTo: Set<String>
    let workloadSelector: [String: String]?
    var trafficPolicy: DestinationRule.TrafficPolicy?
    var subsets: [DestinationRule.Subset]
  }

  /// Merges a DestinationRule into the first existing rule that is visible to the same clients.
  static func add(_ rule: Draft, _ key: ObjectKey, to rules: inout [Draft]) -> [Finding] {
    let first = rules.firstIndex { $0.exportTo == rule.exportTo && $0.workloadSelector == rule.workloadSelector }
    guard let first else {
      rules.append(rule)
      return []
    }
    var findings: [Finding] = []
    func ignored(_ reason: String) {
      findings.append(
        Finding(
          severity: .warning, code: Finding.Code.schemaWarning, object: key.description, reason: reason, hosts: [rule.host]))
    }
    if rules[first].trafficPolicy == nil {
      rules[first].trafficPolicy = rule.trafficPolicy
    } else if rule.trafficPolicy != nil {
      ignored("its trafficPolicy is ignored: \(rules[first].name) already sets one for \(rule.host)")
    }
    var names: Set<String> = Set(rules[first].subsets.map(\.name))
    for subset in rule.subsets {
      if !names.insert(subset.name).inserted {
        ignored("its subset '\(subset.name)' is ignored: \(rules[first].name) already defines it for \(rule.host)")
      } else {
        rules[first].subsets.append(subset)
      }
    }
    return findings
  }
}
