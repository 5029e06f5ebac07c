import Telemetry
import Traffic

/// Relates the findings of a service to the findings of the services that it calls.
///
/// Call counts cannot prove that a dependency's fault caused its caller's fault; they can only rule that out. A dependency is
/// therefore named as the cause only if the trails of failed requests lead to it. Otherwise a dependency that is not ruled out
/// is a suspect: it is listed first, but no cause is claimed. Gateways need no trails, because a gateway's requests are the
/// very calls that it makes.
struct CallChains {
  private(set) var findings: [CallFinding]
  private let onsets: Onsets
  private let lookup: FindingLookup

  init(_ found: [CallFinding], _ onsets: Onsets) {
    findings = found
    self.onsets = onsets
    lookup = FindingLookup(found)
    var byCaller: [CallParty: [Int]] = [:]
    for index in findings.indices {
      findings[index].cause = nil
      findings[index].suspects = []
      for caller in findings[index].callers { byCaller[caller, default: []].append(index) }
    }
    for index in findings.indices where findings[index].mayBeInherited {
      relate(index, to: byCaller[findings[index].service] ?? [])
    }
  }

  /// Sets the `cause` of one finding, or else its `suspects`, from among the findings of the services that it calls.
  private mutating func relate(_ index: Int, to dependencies: [Int]) {
    let finding: CallFinding = findings[index]
    var ruledOut: Set<Int> = []
    for other in dependencies {
      let dependency: CallFinding = findings[other]
      let calls: [JudgedRow] = calls(to: dependency, from: finding)
      let isHarmless: Bool = wasHarmless(dependency, to: finding, calls)
      if isHarmless, dependency.callers == [finding.service] { findings[other].wasHarmless = true }
      if isHarmless || !mayExplain(dependency, finding, calls) { ruledOut.insert(other) }
    }
    /// Whether a finding may be the cause: it is not ruled out, and naming it would not close a cycle of causes.
    func isOpen(_ other: Int) -> Bool { !ruledOut.contains(other) && findings.root(of: other) != index }
    let possible: [Int] = dependencies.filter(isOpen)
    // A gateway's requests are the very calls that it makes.
    if finding.service.kind == .gateway {
      findings[index].cause = possible.max { findings[$0].tally.failures < findings[$1].tally.failures }
      return
    }
    let trails: [FailedRequests.Trail] = finding.trails
    let votesByCause: [Int: [Int]] = Dictionary(grouping: trails.compactMap { cause(of: $0, among: isOpen) }, by: \.self)
    // A call is recorded when it ends, so a request that was given up may not show its calls yet. Such a trail has no vote.
    let wasGivenUp: Bool = [.timeout, .callerLeft].contains(finding.result.reason)
    let voters: Int = trails.count { !wasGivenUp || !$0.children.isEmpty }
    // The cause that most trails lead to needs half of the votes. The keys are crossed, so that the lower index wins a tie.
    if let (cause, votes) = votesByCause.max(by: { ($0.value.count, $1.key) < ($1.value.count, $0.key) }),
      2 * votes.count >= voters
    {
      findings[index].cause = cause
      return
    }
    // If most trails show the calls that they caused, a dependency that is in none of them is cleared.
    // Trails never show TCP calls.
    let hasTrees: Bool = 2 * trails.count { !$0.children.isEmpty } > trails.count
    findings[index].suspects = possible.filter { other in
      let isInTrees: Bool = trails.contains { $0.children.contains(where: findings[other].includes) }
      return !hasTrees || isInTrees || findings[other].isOpaque
    }
  }

  /// The first open finding that the trail passes below its first call. Nil if several dependencies have failed the request,
  /// because the later call may only have been an attempt to report the earlier failure.
  private func cause(of trail: FailedRequests.Trail, among isOpen: (Int) -> Bool) -> Int? {
    guard trail.hops.count > 1 else { return nil }
    let answeredBadly: [RequestTree.Hop] = trail.children.filter { $0.request.hasFailed && $0.request.status != 0 }
    let failed = Set(answeredBadly.compactMap(lookup.index).filter(isOpen))
    if answeredBadly.contains(trail.hops[1]), !failed.isEmpty { return failed.count == 1 ? failed.first : nil }
    return trail.hops.dropFirst().lazy.compactMap(lookup.index).first.flatMap { isOpen($0) ? $0 : nil }
  }

  /// The calls to a dependency that came from the replicas which `finding` is about. One fault may fail calls in several ways,
  /// so the other failures in the dependency's scope count as bad too.
  private func calls(to dependency: CallFinding, from finding: CallFinding) -> [JudgedRow] {
    // An empty node name means that the node is unknown, and so matches any node.
    let nodes = Set(finding.badRows.map(\.source.toNode))
    let rows: [JudgedRow] = dependency.rows.filter { row in
      let isFromThere: Bool = nodes.contains("") || row.source.fromNode.isEmpty || nodes.contains(row.source.fromNode)
      return row.source.caller == finding.service && row.result.kind != .retriedAttempt && isFromThere
    }
    return rows.map { row in
      let hasFailed: Bool = row.result.kind == .request && row.result.answer == .failure
      return hasFailed ? JudgedRow(row.row, dependency.symptom, badAbove: 0) : row
    }
  }

  private func mayExplain(_ dependency: CallFinding, _ finding: CallFinding, _ calls: [JudgedRow]) -> Bool {
    // A slow call cannot be the cause of a quick failure.
    if dependency.symptom.isSlowness, !finding.mostlyLasts(longerThan: HealthRules.quickMilliseconds) { return false }
    // Any number of requests may queue for a few stuck connections.
    if dependency.symptom == .silence, dependency.result.isOpaque { return true }
    return 2 * calls.tally(finding.periods).failures >= finding.tally.failures
  }

  /// Whether the dependency was in the same state while its caller still worked.
  ///
  /// Waiting calls are judged by when they began. Otherwise, the caller must now fail clearly more often for each bad call to
  /// the dependency than it did in the periods before its finding.
  private func wasHarmless(_ dependency: CallFinding, to finding: CallFinding, _ calls: [JudgedRow]) -> Bool {
    if dependency.result.isWaiting {
      return onsets.start(of: dependency) + 2 * CallSeriesSteps.milliseconds <= onsets.start(of: finding)
    }
    let firstEarlierPeriod: Int = finding.periods.count
    let end: Int = CallBreakdown.Row.periodCount
    let hasChangedWithIt: Bool =
      dependency.periods.count <= firstEarlierPeriod && dependency.periods.count < CallBreakdown.Row.minute
    guard firstEarlierPeriod < end, !hasChangedWithIt else { return false }
    func tally(ofCaller: UInt64, ofDependency: UInt64) -> Tally {
      Tally(requests: ofCaller &+ ofDependency, failures: ofCaller)
    }
    let now: Tally = tally(ofCaller: finding.tally.failures, ofDependency: calls.tally(0..<firstEarlierPeriod).failures)
    // A caller fails a little later than its dependency, so its earlier calls reach one period further.
    let earlier: Tally = tally(
      ofCaller: finding.rows.tally((firstEarlierPeriod - 1)..<end).failures,
      ofDependency: calls.tally(firstEarlierPeriod..<end).failures)
    return now.isFarAbove(earlier) && now.evidence(beside: earlier) >= Tally.weakEvidence
  }
}

extension [CallFinding] {
  /// The end of the chain of causes that begins at a finding.
  func root(of index: Int) -> Int { self[index].cause.map(root) ?? index }
}
