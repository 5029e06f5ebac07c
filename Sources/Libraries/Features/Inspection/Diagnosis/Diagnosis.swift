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

  init(_ breakdown: CallBreakdown, _ circumstances: CallCircumstances) {
    let services = Dictionary(grouping: breakdown.rows, by: \.source.called).filter { $0.key != .nowhere }
    var all = services.sorted { $0.key < $1.key }.flatMap { ServiceDiagnosis($1, of: breakdown, circumstances).findings }
    for index in all.indices { all[index].trails = circumstances.trails(of: all[index]) }
    // Only the chains show which findings are reported. A dropped finding may have hidden a cause, so the rest is related again.
    let reported = Self.reported(among: CallChains(all, circumstances.onsets).findings)
    findings = CallChains(reported, circumstances.onsets).findings
    joinLinks()
    joinNodes(breakdown.rows.filter { !$0.source.isReceived })
    foldWithinServices()
  }

  /// The findings that do harm, and the unproven ones that these lead to.
  private static func reported(among findings: [CallFinding]) -> [CallFinding] {
    var open: [Int] = findings.indices.filter { findings[$0].impact != .unproven }
    var reached = Set(open)
    while let index = open.popLast() {
      let deeper: [Int] = findings[index].cause.map { [$0] } ?? findings[index].suspects
      open += deeper.filter { reached.insert($0).inserted }
    }
    return reached.sorted().map { findings[$0] }
  }

  /// Merges a service's findings, since one fault often causes hangs, cancellations and circuit breaker overflow at once.
  private mutating func foldWithinServices() {
    let joined = Set(shared.flatMap(\.findings))
    /// The higher the rank, the better a finding serves as the cause of the service's other findings.
    func rank(_ index: Int) -> (Int, Int, HealthLevel, UInt64) {
      let finding = findings[index]
      let isExplained = joined.contains(index) || !finding.isOwnFault
      let overflowLast = finding.result.reason == .overflow ? 0 : 1
      return (overflowLast, isExplained ? 1 : 0, finding.level, finding.tally.failures)
    }
    let withoutRefusals = findings.indices.filter { findings[$0].symptom != .refusal }
    for ofOneService in Dictionary(grouping: withoutRefusals, by: { findings[$0].service }).values {
      for index in ofOneService where findings[index].cause == nil && !joined.contains(index) {
        let finding = findings[index]
        // A finding about time follows from one with another symptom in the same scope that ranks at least as high.
        let causes = ofOneService.filter { other in
          let isTogether = findings[other].badCalls { finding.place?.contains($0.source) ?? true } > 0
          let overflowsFromDelay = finding.result.reason == .overflow && findings[other].milliseconds != nil
          let isOfTime = overflowsFromDelay || finding.milliseconds != nil
          guard findings[other].symptom != finding.symptom, isTogether, isOfTime, rank(other) >= rank(index) else {
            return false
          }
          let wouldCloseCycle: Bool = findings.root(of: other) == index
          return !wouldCloseCycle
        }
        findings[index].cause = causes.max { rank($0) < rank($1) }
      }
    }
  }

  // MARK: Nodes

  /// Groups the findings of the network by the node that most of their links have in common, in either direction. Calls that are
  /// late on those links belong to the group too.
  private mutating func joinLinks() {
    func links(_ index: Int) -> [NodeLink] { findings[index].badRows.compactMap(\.source.link) }
    var open: [Int] = findings.indices.filter { findings[$0].isOfNetwork && !links($0).isEmpty }
    var late: [Int] = findings.indices.filter { !findings[$0].isOfNetwork && findings[$0].milliseconds != nil }
    while !open.isEmpty {
      let star: Set<NodeLink> = Self.star(among: Set(open.flatMap(links)))
      let troubled: Set<NodeLink> = star.union(star.map(\.reversed))
      let concerned: [Int] = open.filter { !troubled.isDisjoint(with: links($0)) }
      let delayed: [Int] = late.filter { index in
        let there: UInt64 = findings[index].badCalls { $0.source.link.map(troubled.contains) ?? false }
        return Double(there) >= Self.most * Double(findings[index].tally.failures)
      }
      shared.append(Shared(from: Set(star.map(\.from)), to: Set(star.map(\.to)), findings: concerned + delayed))
      for index in delayed { detach(index) }
      open.removeAll(where: Set(concerned).contains)
      late.removeAll(where: Set(delayed).contains)
    }
  }

  /// The links of the node that has trouble with the most peers. They all lead to that node, unless it only makes calls.
  private static func star(among links: Set<NodeLink>) -> Set<NodeLink> {
    let bothWays: Set<NodeLink> = links.union(links.map(\.reversed))
    let stars = Dictionary(grouping: bothWays, by: \.to).sorted { $0.key < $1.key }.map { Set($0.value) }
    func rank(_ star: Set<NodeLink>) -> (peers: Int, inbound: Int) { (star.count, star.intersection(links).count) }
    let star: Set<NodeLink> = stars.max { rank($0) < rank($1) } ?? links
    return star.isDisjoint(with: links) ? Set(star.map(\.reversed)) : star
  }

  /// A finding that a node or link explains does not follow from a dependency.
  private mutating func detach(_ index: Int) {
    findings[index].cause = nil
    findings[index].suspects = []
  }

  /// Blames a node or link if several services fail only there, in the same way, and almost all calls there fail.
  private mutating func joinNodes(_ rows: [CallBreakdown.Row]) {
    let joined = Set(shared.flatMap(\.findings))
    var open = findings.indices.filter { !findings[$0].isOfNetwork && findings[$0].symptom != .refusal && !joined.contains($0) }
    for dimension in [FaultScope.Dimension.node, .callersNode, .link] where open.count > 1 {
      let calls = Dictionary(grouping: rows) { dimension.value(of: $0.source) }
      let groups = Dictionary(grouping: open) { soleValue(of: dimension, in: findings[$0]) }
      for (value, group) in groups.sorted(by: { $0.key < $1.key }) where !value.isEmpty {
        guard let there = calls[value], isShared(by: group.map { findings[$0] }, among: there) else { continue }
        let ends = there[0].source
        let from: Set<String> = dimension == .node ? [] : [ends.fromNode]
        let to: Set<String> = dimension == .callersNode ? [] : [ends.toNode]
        shared.append(Shared(from: from, to: to, findings: group))
        for index in group { detach(index) }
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

  /// Whether one node or link, whose calls are `calls`, explains all findings of the group.
  private func isShared(by group: [CallFinding], among calls: [CallBreakdown.Row]) -> Bool {
    let independent = group.filter { $0.isOwnFault || $0.place != nil }
    guard Set(independent.map(\.service)).count > 1, group.contains(where: \.isOwnFault) else { return false }
    // Blame a node or link only if some affected service works elsewhere.
    let worksElsewhere: Bool = group.contains { ![nil, .route, .path].contains($0.place?.dimension) }
    let failsAlike: Bool = Set(group.map(\.result.reason)).count == 1 && Set(group.map(\.result.status)).count == 1
    guard worksElsewhere, failsAlike else { return false }
    // The other calls there must not do notably better, or the fault is not the node's or link's.
    let concerned = Set(group.flatMap(\.rows).map(\.source))
    let spared = calls.filter { !concerned.contains($0.source) }.map {
      JudgedRow($0, group[0].symptom, badAbove: group[0].symptom.bound(for: $0.result, nil))
    }
    let sum = group.reduce(into: Tally()) { $0.add($1.tally) }
    return sum.evidence(beside: spared.tally(group[0].periods)) < Tally.notableEvidence
  }
}
