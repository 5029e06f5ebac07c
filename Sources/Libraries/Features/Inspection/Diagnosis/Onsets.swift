import Telemetry

/// Says when the bad calls of a finding began, and which change of the configuration came just before.
struct Onsets: Sendable {
  private let now: UInt64
  private let breakdown: CallBreakdown
  private let changes: [MeshHealth.Facts.Change]
  /// The breakdown has only one sum for the time before the last minute, so the graph says when older failures began.
  private let failingSince: [CallPair: UInt64]

  init(_ graph: MeshGraph, _ facts: MeshHealth.Facts) {
    now = facts.now
    breakdown = facts.breakdown
    changes = facts.changes
    failingSince = graph.lines.reduce(into: [:]) { found, line in
      guard let since = line.flow.failingSince else { return }
      found[CallPair(caller: graph.services[line.from].party, called: graph.services[line.to].party)] = since
    }
  }

  /// In milliseconds since 1970, accurate to one time step.
  func start(of finding: CallFinding) -> UInt64 {
    let pairs = Set(finding.badRows.map(\.source.pair))
    if finding.result.isWaiting, let since = pairs.compactMap({ breakdown.waitingSince[$0] }).min() { return since }
    let known: [UInt64] = pairs.compactMap { finding.usual == nil ? failingSince[$0] : breakdown.usual[$0]?.worseSince }
    let age = UInt64(finding.periods.last { finding.rows.tally($0..<($0 + 1)).failures > 0 } ?? 0)
    if age >= CallSeriesSteps.minute, let since = known.min() { return since }
    let step: UInt64 = CallSeriesSteps.step(at: now).number
    return (step - min(step, age)) * CallSeriesSteps.milliseconds
  }

  /// The change that may have triggered the finding's bad calls.
  func change(before finding: CallFinding) -> MeshHealth.Facts.Change? {
    let moment: UInt64 = start(of: finding)
    let callers = Set(finding.badRows.map(\.source.caller))
    let step: UInt64 = CallSeriesSteps.milliseconds
    // A gateway's own findings are about all its routes.
    let called: CallParty = finding.service.kind == .gateway ? .nowhere : finding.service
    let latest = changes.last { change in
      (moment - min(moment, step)...moment + step).contains(change.time)
        && callers.contains { change.concerns($0, called) }
    }
    // A change within the same time step may have ended the bad calls rather than caused them.
    let hasGoneOn: Bool = now >= moment + 2 * step && finding.rows.tally(CallBreakdown.Row.latest).failures > 0
    return latest.flatMap { $0.time <= moment || hasGoneOn ? $0 : nil }
  }
}
