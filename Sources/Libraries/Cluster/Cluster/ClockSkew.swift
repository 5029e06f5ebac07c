import Consensus
import Membership
import Primitives

/// Detects wrong wall clocks. A node's clock counts as wrong if it is too far from the majority's.
enum ClockSkew {
  /// Returns the live nodes whose clocks are too far from the median.
  ///
  /// - Parameters:
  ///   - leads: the seconds by which each clock is ahead of this node's. Clocks within the tolerance are left out.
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
    // Use the lower median, because certificates issued by the slower clock are valid immediately.
    return sorted.isEmpty ? 0 : sorted[(sorted.count - 1) / 2]
  }

  /// Why a node whose clock is `lead` seconds behind most others refuses their certificates; nil when it does not.
  static func fault(lead: Int64, certificateLife: Int64) -> String? {
    // Certificates are back-dated by `behindMax`, and renewed when `aheadMax` of their lifetime is left.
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
    // Clocks are compared when a link opens, so the skew of unlinked nodes is unknown.
    let compared: [NodeName] = members.filter(\.state.isLive).map(\.name).filter {
      $0 == raft.local || clockLeads[$0] != nil || keptLinks?.contains($0) ?? true
    }
    let lead = ClockSkew.median(of: clockLeads, among: compared)
    return ClockSkew.fault(lead: lead, certificateLife: certificateLife)
  }
}
