/// What each node says about reaching the others. Failed calls only show what has been, and this shows what is.
public struct LinkStates: Sendable {
  /// How long a return matters: bad calls are judged for about a minute.
  public static let memory: Duration = .seconds(90)
  /// Calls from before a return may still fail after it, when TCP next retransmits.
  private static let settlingMilliseconds: UInt64 = 5_000

  /// By node, those that do not reach it although it runs.
  public private(set) var unreached: [String: [String]] = [:]
  /// In milliseconds since 1970.
  private var returns: [NodeLink: UInt64] = [:]

  public init() {}

  /// - Parameter returned: the milliseconds since each peer came back.
  public mutating func add(unreached peers: [String], returned: [String: UInt64], of node: String, at now: UInt64) {
    for peer in peers { unreached[peer, default: []].append(node) }
    for (peer, age) in returned { returns[NodeLink(from: node, to: peer)] = now - min(now, age) }
  }

  /// Whether all bad calls of a finding belong to outages that have ended.
  func haveEnded(_ finding: CallFinding, at now: UInt64) -> Bool {
    guard finding.isOfNetwork || finding.milliseconds != nil else { return false }
    return finding.badRows.allSatisfy { row in
      // A node that was frozen has not seen its own outage.
      guard let link = row.source.link, unreached[link.to]?.contains(link.from) != true,
        let back = [returns[link], returns[NodeLink(from: link.to, to: link.from)]].compactMap(\.self).max()
      else { return false }
      let settled = CallSeriesSteps.step(at: min(now, back + Self.settlingMilliseconds)).number
      let periods = Int(clamping: CallSeriesSteps.step(at: now).number - settled)
      return row.tally(0..<min(periods, CallBreakdown.Row.minute)).failures == 0
    }
  }
}
