import Primitives
import Telemetry

/// Finds the smallest things that explain the bad calls of a mesh: a replica, a version, a route, a caller, a node, a link, or the
/// deepest service of a chain.
struct Diagnosis: Sendable {
  /// Findings for several services that involve the same nodes.
  struct Shared: Sendable {
    /// Empty where calls from any node, or to any node, are concerned.
    var from: Set<String>
    var to: Set<String>
    var findings: [Int]
  }

  /// The share of a finding's bad calls that one node must have to be blamed for it.
  private static let most: Double = 0.75

  private(set) var findings: [CallFinding] = []
  private(set) var shared: [Shared] = []

  /// - Parameter inner: the services that have callers, and so may pass the requests of strangers on.
  init(_ breakdown: CallBreakdown, inner: Set<CallParty> = []) {
    let services = Dictionary(grouping: breakdown.rows, by: \.source.called).filter { $0.key != .nowhere }
    findings = services.sorted { $0.key < $1.key }.flatMap { ServiceDiagnosis($1, of: breakdown, inner: inner).findings }
    followChains()
    let reported = Set(
      findings.indices.filter { findings[$0].impact != .unproven }.flatMap {
        sequence(first: $0) { [findings] in findings[$0].cause }
      })
    findings = reported.sorted().map { findings[$0] }
    followChains()
    joinLinks()
    joinNodes(breakdown.rows.filter { !$0.source.isReceived })
    foldWithinServices()
  }

  // MARK: Chains

  private mutating func followChains() {
    var byCaller: [CallParty: [Int]] = [:]
    for index in findings.indices {
      findings[index].cause = nil
      for caller in findings[index].callers { byCaller[caller, default: []].append(index) }
    }
    for (index, finding) in findings.enumerated() where finding.mayBeInherited {
      let shares = (byCaller[finding.service] ?? []).filter { root(of: $0) != index }
        .map { (index: $0, share: share(of: finding, explainedBy: findings[$0])) }
      findings[index].cause = shares.filter { $0.share >= HealthRules.majority }.max { $0.share < $1.share }?.index
    }
  }

  private func share(of finding: CallFinding, explainedBy cause: CallFinding) -> Double {
    // A slow call cannot be the cause of a quick failure.
    if cause.symptom.isSlowness, !finding.mostlyLasts(longerThan: HealthRules.quickMilliseconds) { return 0 }
    // Any number of requests may queue for a few stuck connections.
    if cause.symptom == .silence, cause.result.isOpaque { return HealthRules.majority }
    let nodes = Set(finding.badRows.map(\.source.toNode))
    let count = cause.badCalls(in: finding.periods) { row in
      row.source.caller == finding.service && row.result.kind != .retriedAttempt
        && (nodes.contains("") || row.source.fromNode.isEmpty || nodes.contains(row.source.fromNode))
    }
    return Double(count) / Double(finding.tally.failures)
  }

  private func root(of index: Int) -> Int { findings[index].cause.map(root) ?? index }

  /// Merges a service's findings, since one fault often causes hangs, cancellations and circuit breaker overflow at once.
  private mutating func foldWithinServices() {
    let joined = Set(shared.flatMap(\.findings))
    func rank(_ index: Int) -> (Int, Int, HealthLevel, UInt64) {
      let finding = findings[index]
      let isExplained = joined.contains(index) || finding.cause != nil
      return (finding.result.reason == .overflow ? 0 : 1, isExplained ? 1 : 0, finding.level, finding.tally.failures)
    }
    let told = findings.indices.filter { findings[$0].symptom != .refusal }
    for own in Dictionary(grouping: told, by: { findings[$0].service }).values {
      for index in own where findings[index].cause == nil && !joined.contains(index) {
        let finding = findings[index]
        let causes = own.filter { other in
          let isTogether = findings[other].badCalls { finding.place?.contains($0.source) ?? true } > 0
          let isOfTime =
            finding.milliseconds != nil || finding.result.reason == .overflow && findings[other].milliseconds != nil
          return findings[other].symptom != finding.symptom && isTogether && isOfTime && rank(other) >= rank(index)
            && root(of: other) != index
        }
        findings[index].cause = causes.max { rank($0) < rank($1) }
      }
    }
  }

  // MARK: Nodes

  /// Groups the findings of the network by the node that most of their links have in common.
  private mutating func joinLinks() {
    func links(_ index: Int) -> [NodeLink] { findings[index].badRows.compactMap(\.source.link) }
    var open = findings.indices.filter { findings[$0].isOfNetwork && !links($0).isEmpty }
    while !open.isEmpty {
      let all = Set(open.flatMap(links))
      let stars = [\NodeLink.to, \.from].flatMap { end in
        Dictionary(grouping: all) { $0[keyPath: end] }.sorted { $0.key < $1.key }.map { Set($0.value) }
      }
      let star = stars.max { $0.count < $1.count } ?? all
      let concerned = open.filter { !star.isDisjoint(with: links($0)) }
      shared.append(Shared(from: Set(star.map(\.from)), to: Set(star.map(\.to)), findings: concerned))
      open.removeAll(where: Set(concerned).contains)
    }
  }

  /// Blames a node or link if several services fail only there, in the same way, and almost all calls there fail.
  private mutating func joinNodes(_ rows: [CallBreakdown.Row]) {
    var open = findings.indices.filter { !findings[$0].isOfNetwork && findings[$0].symptom != .refusal }
    for dimension in [FaultScope.Dimension.node, .callersNode, .link] where open.count > 1 {
      let calls = Dictionary(grouping: rows) { dimension.value(of: $0.source) }
      let groups = Dictionary(grouping: open) { soleValue(of: dimension, in: findings[$0]) }
      for (value, group) in groups.sorted(by: { $0.key < $1.key }) where !value.isEmpty {
        guard let there = calls[value], isShared(by: group.map { findings[$0] }, among: there) else { continue }
        let ends = there[0].source
        shared.append(
          Shared(
            from: dimension == .node ? [] : [ends.fromNode], to: dimension == .callersNode ? [] : [ends.toNode], findings: group
          ))
        for index in group { findings[index].cause = nil }
        open.removeAll(where: Set(group).contains)
      }
    }
  }

  /// The value that most of the bad calls have, or else an empty one.
  private func soleValue(of dimension: FaultScope.Dimension, in finding: CallFinding) -> String {
    let parts = Dictionary(grouping: finding.badRows) { dimension.value(of: $0.source) }
    return parts.first { Double($0.value.tally(finding.periods).failures) >= Self.most * Double(finding.tally.failures) }?.key
      ?? ""
  }

  private func isShared(by group: [CallFinding], among calls: [CallBreakdown.Row]) -> Bool {
    // Blame a node or link only if some affected service works elsewhere.
    let independent = group.filter { $0.cause == nil || $0.place != nil }
    guard Set(independent.map(\.service)).count > 1, group.contains(where: { $0.cause == nil }),
      group.contains(where: { ![nil, .route, .path].contains($0.place?.dimension) }),
      Set(group.map(\.result.reason)).count == 1, Set(group.map(\.result.status)).count == 1
    else { return false }
    let concerned = Set(group.flatMap(\.rows).map(\.source))
    let spared = calls.filter { !concerned.contains($0.source) }.map {
      JudgedRow($0, group[0].symptom, badAbove: group[0].symptom.bound(for: $0.result, nil))
    }
    let sum = group.reduce(into: Tally()) { $0.add($1.tally) }
    return sum.evidence(beside: spared.tally(group[0].periods)) < Tally.notableEvidence
  }
}
