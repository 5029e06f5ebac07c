import Consensus
import Membership
import Primitives

/// Whose wall clock is wrong, as far as nodes can tell: whoever is too far from what most of them say.
enum ClockSkew {
  /// - Parameters:
  ///   - leads: seconds by which clocks are ahead of this node's, where that is worth a word.
  ///   - live: the live members, this node included.
  static func skewed(leads: [NodeName: Int64], among live: [NodeName]) -> Set<NodeName> {
    guard !leads.isEmpty else { return [] }
    let middle = median(of: leads, among: live)
    return Set(
      live.filter { node in
        let (distance, overflow) = (leads[node] ?? 0).subtractingReportingOverflow(middle)
        return overflow || distance.magnitude > UInt64(ClusterLimits.clockErrorSeconds)
      })
  }

  /// Seconds by which the clock of most nodes is ahead of this node's.
  static func median(of leads: [NodeName: Int64], among live: [NodeName]) -> Int64 {
    let sorted = live.map { leads[$0] ?? 0 }.sorted()
    // Of two, the one that is behind is taken at its word: what it issues is good at once.
    return sorted.isEmpty ? 0 : sorted[(sorted.count - 1) / 2]
  }

  /// Why a node whose clock is `lead` seconds behind most others refuses their certificates; nil when it does not.
  static func fault(lead: Int64, certificateLife: Int64) -> String? {
    // Certificates are back-dated by the one, and renewed when the other is left.
    let behindMax = ClusterLimits.clockErrorSeconds
    let aheadMax = max(ClusterLimits.clockErrorSeconds, certificateLife / 2)
    guard lead > behindMax || lead < -aheadMax else { return nil }
    return "this node's clock is \(lead.magnitude) s \(lead > 0 ? "behind" : "ahead of") that of most nodes, "
      + "so it refuses their certificates: let it follow their time server"
  }
}

extension ClusterView {
  /// Why this node's wall clock keeps calls from working; nil when it does not.
  ///
  /// - Parameter certificateLife: in seconds.
  public func clockFault(certificateLife: Int64) -> String? {
    guard !clockLeads.isEmpty else { return nil }
    // Clocks are compared when a link opens: of the others nothing is known.
    let compared: [NodeName] = members.filter(\.state.isLive).map(\.name).filter {
      $0 == raft.local || clockLeads[$0] != nil || keptLinks?.contains($0) ?? true
    }
    let lead = ClockSkew.median(of: clockLeads, among: compared)
    return ClockSkew.fault(lead: lead, certificateLife: certificateLife)
  }
}
