/// Each node's report of which others it can reach. Failed calls show only the past; this shows the current state.
public struct LinkStates: Sendable, Codable {
  /// How long a link's recovery is remembered, since bad calls are evaluated for about a minute.
  public static let memory: Duration = .seconds(90)
  /// Calls begun before a link recovered may still fail afterwards, when TCP next retransmits.
  private static let settlingMilliseconds: UInt64 = 5_000

  /// For each running node, the nodes that cannot reach it.
  public private(set) var unreached: [String: [String]] = [:]
  /// When each link recovered, in milliseconds since 1970.
  private var returns: [NodeLink: UInt64] = [:]
  /// Nodes that have left the cluster or were forgotten. Nothing is to be repaired on the way to them.
  public var removed: Set<String> = []

  public init() {}

  /// Adds one node's report.
  ///
  /// - Parameter returned: for each peer that has become reachable again, the milliseconds since then.
  public mutating func add(unreached peers: [String], returned: [String: UInt64], of node: String, at now: UInt64) {
    for peer in peers { unreached[peer, default: []].append(node) }
    for (peer, age) in returned { returns[NodeLink(from: node, to: peer)] = now - min(now, age) }
  }

  /// Whether all bad calls of a finding belong to outages that have ended.
  func haveEnded(_ finding: CallFinding, at now: UInt64) -> Bool {
    guard finding.isOfNetwork || finding.milliseconds != nil else { return false }
    return finding.badRows.allSatisfy { row in
      if removed.contains(row.source.toNode) { return true }
      // A node that was frozen has not seen its own outage.
      guard let link = row.source.link, unreached[link.to]?.contains(link.from) != true,
        let back = [returns[link], returns[link.reversed]].compactMap(\.self).max()
      else { return false }
      let settled = CallSeriesSteps.step(at: min(now, back + Self.settlingMilliseconds)).number
      let periods = Int(clamping: CallSeriesSteps.step(at: now).number - settled)
      return row.tally(0..<min(periods, CallBreakdown.Row.minute)).failures == 0
    }
  }
}
